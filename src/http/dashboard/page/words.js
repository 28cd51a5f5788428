/** The texts and numbers of `client status`, as functions of the status of a replica. */

const SILENT_MS = 2000;
const CLOCK_OFF_MS = 1000;

/** A duration as a short text, such as `12s`, `5m`, `3h` or `2d`. */
export function shortDuration(durationMs) {
  const seconds = Math.floor(durationMs / 1000);
  if (seconds < 60) return `${seconds}s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 2 * 86_400) return `${Math.floor(seconds / 3600)}h`;
  return `${Math.floor(seconds / 86_400)}d`;
}

/** A duration with more digits, such as `2.5 s`, `2 min 0 s` or `3 h 20 min`. */
export function spanText(durationMs) {
  const seconds = Math.round(durationMs / 1000);
  if (seconds < 60) return `${(durationMs / 1000).toFixed(1)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
}

/** A duration, such as `120 ms`, `12 s`, `5 min`, `3 h` or `2 d`. */
export function durationText(durationMs) {
  if (durationMs < 1000) return `${Math.floor(durationMs)} ms`;
  if (durationMs < 60_000) return `${Math.floor(durationMs / 1000)} s`;
  if (durationMs < 3_600_000) return `${Math.floor(durationMs / 60_000)} min`;
  if (durationMs < 2 * 86_400_000) return `${Math.floor(durationMs / 3_600_000)} h`;
  return `${Math.floor(durationMs / 86_400_000)} d`;
}

/** A number of bytes, such as `950 kB` or `16.8 MB`; `?` if unknown. */
export function bytesText(bytes) {
  if (bytes === undefined) return "?";
  const units = ["B", "kB", "MB", "GB", "TB"];
  let unit = 0;
  let count = bytes;
  for (; count >= 999.5 && unit < units.length - 1; unit++) count /= 1000;
  return `${unit > 0 && count < 99.95 ? count.toFixed(1) : Math.round(count)} ${units[unit]}`;
}

/** The state of a replica, such as `ready`, `starting` or `recovering, disk full`. */
export function stateText(status) {
  const states = [];
  if (!status.ready) {
    states.push(status.warnings?.some(({ name }) => name === "rejected") ? "rejected" : "starting");
  }
  if (status.recovering) states.push("recovering");
  if (status.disk_full) states.push("disk full");
  return states.join(", ") || "ready";
}

/** The reason why a replica has no status. */
export function silenceText({ error, faults = [] }) {
  const pause = faults.find(({ kind }) => kind === "pause");
  if (pause === undefined) return error.message.split(";")[0];
  return `paused for another ${spanText(pause.left_ms)}`;
}

/** The hints for each peer, such as `3 for r2, 1 for r4`. */
export function hintsText({ peers }) {
  return peers.filter(({ hints }) => hints > 0).map(({ id, hints }) => `${hints} for ${id}`).join(", ") ||
    "none";
}

/**
 * The state of a clock: `ok`, `?` if unknown, or its difference from the median of the clocks that the
 * replica sees; with one live peer, from the clock of that peer.
 */
export function clockText({ peers }) {
  const offsets = peers.filter(({ alive, clock_offset_ms }) => alive && clock_offset_ms !== undefined)
    .map(({ clock_offset_ms }) => clock_offset_ms);
  if (offsets.length === 0) return "?";
  const sorted = [0, ...offsets].sort((a, b) => a - b);
  const leadMs = -(offsets.length === 1 ? offsets[0] : sorted[Math.floor((sorted.length - 1) / 2)]);
  if (Math.abs(leadMs) < CLOCK_OFF_MS) return "ok";
  return `${spanText(Math.abs(leadMs))} ${leadMs > 0 ? "ahead" : "behind"}`;
}

/** The state of a link: `up 3m`, `DOWN 12s`, `CUT 12s` if others reach the peer, or `?` if unknown. */
export function linkText(peer) {
  if (peer === undefined) return "?";
  const since = peer.changed_ms_ago === undefined ? "" : ` ${shortDuration(peer.changed_ms_ago)}`;
  return `${peer.alive ? "up" : peer.reached_by === undefined ? "DOWN" : "CUT"}${since}`;
}

/** The last comparison with a peer, such as `2s ago, 3 differed`, or `12 moved, 4 left` during a repair. */
export function agreementText(peer) {
  if (peer?.repair !== undefined) return `${peer.repair.moved} moved, ${peer.repair.left} left`;
  if (peer?.compared === "none") return "-";
  const since = peer?.agreed_ms_ago === undefined ? "?" : `${shortDuration(peer.agreed_ms_ago)} ago`;
  return peer?.differed ? `${since}, ${peer.differed} differed` : since;
}

/** A fault as text, such as `cut from r3 r4`, `paused` or `clock 5.0 s ahead`. */
export function faultText(fault) {
  switch (fault.kind) {
    case "cut": {
      const peers = fault.peers.join(" ");
      if (fault.way === "both") return `cut from ${peers}`;
      return fault.way === "to" ? `nothing goes to ${peers}` : `nothing comes from ${peers}`;
    }
    case "delay":
      return `each message ${fault.delay_ms} ms late`;
    case "drop":
      return `${fault.percent} % of messages lost`;
    case "pause":
      return "paused";
    case "skew":
      return `clock ${spanText(Math.abs(fault.skew_ms))} ${fault.skew_ms > 0 ? "ahead" : "behind"}`;
    default:
      return String(fault.kind);
  }
}

/** Warnings about different configurations, and about replicas that only some of the others can reach. */
export function disagreements(statuses) {
  return [...differingFields(statuses), ...brokenLinks(statuses)];
}

function differingFields(statuses) {
  const known = statuses.filter(({ digest }) => digest !== undefined);
  const names = new Set(known.flatMap(({ digest }) => Object.keys(digest)));
  return [...names].flatMap((name) => {
    const holders = Map.groupBy(
      known,
      ({ digest }) => Object.hasOwn(digest, name) ? JSON.stringify(digest[name]) : "absent",
    );
    if (holders.size < 2) return [];
    const sides = [...holders].map(([value, on]) => `${value} on ${on.map(({ id }) => id).join(" ")}`).join(
      ", ",
    );
    return [
      `${name} is ${sides}: these replicas reject each other; use the same cluster.toml on all, then run quartet client apply`,
    ];
  });
}

function brokenLinks(statuses) {
  return statuses.flatMap(({ id, peers, warnings = [] }) =>
    peers.filter((peer) => !peer.alive).flatMap((peer) => {
      if (warnings.some(({ name }) => name === `unreachable:${peer.id}`)) return [];
      const isReached = (other) => other.id === peer.id && other.alive;
      const witness = statuses.find((other) => other.peers.some(isReached));
      const address = witness?.peers.find(isReached).address;
      if (witness === undefined || address === peer.address) {
        if (peer.reached_by === undefined) return [];
        return [
          `${id} cannot reach ${peer.id}, but ${peer.reached_by.join(" ")} can: ` +
          `check the network between ${id} and ${peer.id}`,
        ];
      }
      return [
        `${id} cannot reach ${peer.id} at ${peer.address}, but ${witness.id} reaches it at ${address}: ` +
        `correct the address of ${peer.id} in the configuration of ${id}, and restart ${id}`,
      ];
    })
  );
}

/** The cells for the group of a strong keyspace; without a leader, one cell with the reason. */
export function groupCells(members) {
  const leader = members.filter(({ group }) => group.role === "leader")
    .sort((a, b) => b.group.term - a.group.term)[0];
  if (leader === undefined) return [whyLeaderless(members)];
  const { id, group: { term, elected, commit, applied, log, last, members: known } } = leader;
  const followers = known.filter((member) => member.id !== id).map((member) => {
    const { match = 0, learner, heard_ms_ago = 0 } = member;
    if (match === 0 && heard_ms_ago >= SILENT_MS) return `${member.id} silent ${shortDuration(heard_ms_ago)}`;
    const notes = [];
    if (match < last) notes.push(`${last - match} behind`);
    if (learner) notes.push("no vote yet");
    if (heard_ms_ago >= SILENT_MS) notes.push(`silent ${shortDuration(heard_ms_ago)}`);
    return `${member.id} ${match}${notes.length === 0 ? "" : ` (${notes.join(", ")})`}`;
  });
  const why = elected?.cause === undefined ? "" : ` (${elected.cause.replace("_", " ")})`;
  const since = elected === undefined ? "?" : `${shortDuration(elected.ms_ago)} ago${why}`;
  return [id, String(term), since, String(commit), String(applied), String(log), followers.join(", ")];
}

function whyLeaderless(members) {
  if (members.some(({ group }) => group.role !== "outside")) {
    return `none: ${members.map(({ id, group }) => `${id} ${group.role.replace("_", "-")}`).join(", ")}`;
  }
  const live = new Set(members.map(({ id }) => id));
  const missing = new Set(
    members.flatMap(({ group }) => group.waits_for ?? []).filter((id) => !live.has(id)),
  );
  return `not bootstrapped: waits for ${[...missing].sort().join(" ") || "its replicas to agree"}`;
}

/** A version as text, such as `3611882619131904 r1`: the stamp, and the replica that assigned it. */
export function versionText({ stamp, origin }) {
  return `${stamp} ${origin.split(".")[0]}`;
}

const STEPS = {
  received: ({ level, required }) =>
    `received the request: ${level} needs ${required === 1 ? "1 copy" : `${required} copies`}`,
  forwarded: (step) => `forwarded the request to ${namesText(step)}, the coordinator`,
  parked: () => "waits until a higher ceiling of its clock is on disk",
  logged: () => "appended the write to the log, as the leader",
  confirmed: () => "confirmed its leadership with a majority",
  stamped: (step) => `assigned version ${heldText(step)}`,
  asked: (step) => `asked ${namesText(step)}`,
  not_asked: (step) => `did not ask ${namesText(step)}: not alive`,
  stored: (step) => `stored its own copy on disk${verdictText(step)}`,
  owed_kept: (step) => `stored on disk that ${namesText(step)} may still need the write`,
  acked: (step) => `acknowledged${verdictText(step)}`,
  answered: (step) => `answered with ${heldText(step)}${verdictText(step)}`,
  refused: ({ message }) => `refused${message === undefined ? "" : `: ${message}`}`,
  died: () => "is down: its answer is no longer expected",
  deadline: (step) => `timeout: ${namesText(step)} did not answer in time`,
  level_met: (step) => `level met by ${namesText(step)}: an untraced request would end now`,
  failed: ({ code }) => `failed (${code}): an untraced request would end now`,
  repairing: (step) => `sends ${heldText(step)} to ${namesText(step)}: read repair`,
  repaired: (step) => `stored the repaired copy${verdictText(step)}`,
  owed: (step) => `keeps a hint for ${namesText(step)}`,
  hint_kept: (step) => `stored the hint for ${namesText(step)} on disk`,
  hint_waits: (step) => `has no room for the hint for ${namesText(step)} yet, and will store it later`,
  hint_dropped: (step) => `dropped the hint for ${namesText(step)}: no room`,
  cut: () => "trace cut off: too many steps",
};

/** One step of a trace as a sentence without its subject, the replica. */
export function stepText(step) {
  return Object.hasOwn(STEPS, step.what) ? STEPS[step.what](step) : step.what;
}

function namesText({ replicas = [] }) {
  return replicas.length === 0 ? "no replica" : replicas.join(" ");
}

function heldText({ version, deleted }) {
  if (version === undefined) return "nothing";
  return `${versionText(version)}${deleted ? " (deleted)" : ""}`;
}

function verdictText({ superseded_by, recovering }) {
  return (superseded_by ? `; it holds a later write, ${versionText(superseded_by)}` : "") +
    (recovering ? "; it is recovering, so it does not count towards the level" : "");
}
