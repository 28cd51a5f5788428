/** The whole page, as a function of the player's state. @module */
import { counted } from "../base/counted.ts";
import { printable, printableLines } from "../base/printable.ts";
import { headlineOf } from "../checker/headline.ts";
import type { Violation } from "../checker/verdict.ts";
import { clusterPicture, type DrawnReplica } from "../view/pictures/cluster.ts";
import { type Child, h, type Markup } from "../view/pictures/markup.ts";
import { CHALLENGES } from "./challenges.ts";
import { SPEEDS } from "./choices.ts";
import { requestDiagram, violationDiagram } from "./diagrams.ts";
import { chip, logs, mechanisms } from "./mechanisms.ts";
import { changeOf, outageOf } from "./outage.ts";
import {
  CLOCKS_S,
  isText,
  type Kind,
  KINDS,
  levelsOf,
  REPLICA_COUNTS,
  REPLICAS_MAX,
  TEXT_CHARS_MAX,
} from "./plan.ts";
import type { Player } from "./player.ts";
import { type Asked, KEYSPACE, type Run, STEP_MS } from "./run.ts";
import { type Flight, MESSAGE_KINDS } from "./traffic.ts";

const REQUESTS_MAX = 8;
const ELECTION_NOTE =
  "The line around a replica is its election timer, which the leader's messages restart. " +
  "When it runs out, the replica asks who would vote for it: a pre-vote, in which its term stays the same. " +
  "Only with a majority does it become a candidate in a new term. A full dot is a yes, and a cross is a no.";

export function screen(player: Player): Markup[] {
  const { run, notice } = player;
  const { violation, isUnknown } = run.verdicts.look(player.key);
  return [
    header(player),
    h("p.notice", { role: "alert", hidden: notice === "" }, notice),
    verdict(player, { violation, isUnknown }),
    h(
      "main",
      {},
      h(
        "div.column",
        {},
        h(
          "section.stage",
          {},
          h("div.scene", {}, stage(player), run.plan.kind === "strong" && logs(run)),
          legend(player),
        ),
        h("section.controls", {}, faults(player), time(player)),
        run.plan.kind === "strong" &&
          h("section", {}, h("h2", {}, "Elections"), h("p.note", {}, ELECTION_NOTE)),
        mechanisms(run, player.key),
      ),
      h(
        "div.column",
        {},
        challenge(player),
        requestForm(player),
        player.flight && openedMessage(player, player.flight),
        violation && proof(violation),
        requests(player),
      ),
    ),
    h(
      "footer.note",
      {},
      "The address of this page repeats this run exactly. ",
      `Seed ${run.plan.seed}, trace `,
      h("code", { id: "trace" }, player.isPlaying ? "…" : run.sim.world.traceHash),
    ),
  ].map(withPrintableTexts);
}

/**
 * Makes all texts of the markup printable. Many texts contain the user's keys and values, and a Unicode direction
 * control in one of them would otherwise reverse the text that follows.
 */
function withPrintableTexts(markup: Markup): Markup {
  const children = markup.children.map((child) =>
    typeof child === "string" ? printableLines(child) : withPrintableTexts(child)
  );
  return { ...markup, children };
}

function button(label: string, onclick: () => void, more: Markup["attributes"] = {}): Markup {
  return h("button", { type: "button", onclick, ...more }, label);
}

function toggle(label: string, isOn: boolean, onclick: () => void): Markup {
  return button(label, onclick, { "aria-pressed": String(isOn) });
}

function select(
  label: string,
  value: string | number,
  options: readonly (readonly [string | number, string])[],
  choose: (value: string) => void,
): Markup {
  return h(
    "select",
    { "aria-label": label, value, onchange: ({ target }) => choose(target.value) },
    options.map(([value, text]) => h("option", { value }, text)),
  );
}

function header(player: Player): Markup {
  const { kind, replicas } = player.run.plan;
  return h(
    "header",
    {},
    h("h1", {}, "quartet"),
    h("p.note", {}, "Real code on a simulated cluster that exists only in this page. Try to break it."),
    h(
      "div.row",
      {},
      select(
        "Kind of keyspace",
        kind,
        Object.entries(KINDS).map(([name, { title }]) => [name, title]),
        (name) => player.reset({ kind: name as Kind, challenge: "" }),
      ),
      select(
        "Number of replicas",
        replicas,
        REPLICA_COUNTS.map((count) => [count, `${count} replicas`]),
        (count) => player.reset({ replicas: Number(count) }),
      ),
      button("Start over", () => player.reset({})),
    ),
  );
}

/** What the checker has found so far. */
interface Findings {
  readonly violation: Violation | undefined;
  readonly isUnknown: boolean;
}

function verdictWords(
  run: Run,
  { violation, isUnknown }: Findings,
): [look: string, title: string, text: string] {
  // Ignore `agreement` complaints once all disks were wiped and Raft has founded a new group. They are false alarms,
  // because the simulator compares the new group's terms and entries with those of the lost group.
  const complaint = run.sim.world.complaints.find(({ kind }) => kind !== "agreement" || !run.isRefounded);
  if (complaint) return ["bad", "The simulator objects.", complaint.sentence];
  if (violation) {
    const title = violation.judge === "linearizability" ? "Not linearizable." : "A wrong value.";
    return ["bad", title, headlineOf(violation)];
  }
  if (isUnknown) return ["notable", "No verdict.", "Too many outcomes are unknown."];
  if (run.plan.kind === "siblings") {
    return ["good", "No invented values.", "Every value that was read had been written."];
  }
  return ["good", "Linearizable so far.", "A single copy could have given every answer."];
}

function verdict({ run }: Player, findings: Findings): Markup {
  const outage = (run.plan.kind === "strong" ? outageOf(run) : undefined) ?? changeOf(run);
  const [look, title, text] = verdictWords(run, findings);
  return h(
    `div.verdict.${outage && look === "good" ? "notable" : look}`,
    {},
    h("p", { role: "status" }, h("b", {}, title), ` ${text}`, outage && h("b", {}, ` ${outage}`)),
    h("span.note", {}, `${counted(run.verdicts.endedCount, "request")} checked`),
  );
}

function proof({ operations }: Violation): Markup {
  return h(
    "section",
    {},
    h("h2", {}, "The checker's proof"),
    violationDiagram(operations),
    h(
      "p.note",
      {},
      "No single copy could answer like this. Only the level LINEARIZABLE rules it out, while a majority keeps its disks.",
    ),
  );
}

function stage({ run, key, through, shownMs, showsHeartbeats, browser }: Player): Markup {
  const isCut = (a: string, b: string): boolean => run.sim.network.isBlocked(a, b);
  const replicas = run.members.map(({ id, status, isPaused }): DrawnReplica => {
    const values = run.versionsOn(id, key).map(({ value }) => value);
    const live = values.filter((value) => value !== undefined);
    const clockS = run.clocksS.get(id);
    const group = status?.groups?.[0];
    const faults = [
      isPaused && "paused",
      run.slowed.has(id) && "slow",
      clockS && clockText(clockS),
      group?.voter === false && "no vote",
      group?.voter && group.leader === undefined && "no leader",
    ].filter((each) => typeof each === "string");
    const election = run.replica(id).election(KEYSPACE);
    const absence = values.length > 0 ? "deleted" : "no copy";
    const copy = live.length > 0 ? live.map(printable) : absence;
    return {
      id,
      status,
      isChosen: id === through,
      ...status && { faults, copy, election, term: group?.term },
    };
  });
  const atMs = run.originMs + Math.min(shownMs, run.nowMs);
  const messages = run.traffic.flights.flatMap((flight) => {
    const part = (atMs - flight.sentMs) / (flight.dueMs - flight.sentMs);
    const isShown = part >= 0 && part <= (isCut(flight.from, flight.to) ? 0.5 : 1) &&
      (showsHeartbeats || flight.kind !== "heartbeat");
    return isShown ? [{ ...flight, part: browser.prefersStill ? 0.3 : part }] : [];
  });
  return clusterPicture(replicas, { isCut, mayCut: true, messages });
}

function openedMessage(player: Player, { serial, from, to, kind, isAnswer, message }: Flight): Markup {
  return h(
    "section.opened",
    { "data-news": serial },
    h(
      "div.row",
      {},
      h("h2", {}, `From ${from} to ${to}: ${MESSAGE_KINDS[kind]}${isAnswer ? " (answer)" : ""}`),
      button("Close", () => player.flight = undefined, { class: "apart" }),
    ),
    h("pre", { tabindex: 0 }, JSON.stringify(message, undefined, 2)),
  );
}

function clockText(seconds: number): string {
  if (seconds === 0) return "true clock";
  return `clock ${seconds > 0 ? "+" : "−"}${Math.abs(seconds)} s`;
}

function legend(player: Player): Markup {
  const kinds = [...player.run.traffic.kinds].filter((kind) => kind !== "heartbeat");
  return h(
    "div.row.legend.note",
    {},
    h(
      "div.row",
      {},
      kinds.map((kind) => h(`span.${kind}`, {}, MESSAGE_KINDS[kind])),
      h("span.forward.hollow", {}, "answer"),
      "Click a message to open it.",
    ),
    toggle("Heartbeats", player.showsHeartbeats, () => player.showsHeartbeats = !player.showsHeartbeats),
  );
}

function faults(player: Player): Markup {
  const { run, through: id } = player;
  const { isDown, isPaused } = run.replica(id);
  return h(
    "div.row.bar",
    {},
    h("b", {}, id),
    button(run.isIsolated(id) ? "Reconnect" : "Isolate", () => player.act(["isolate", id])),
    button(isDown ? "Start" : "Kill", () => player.act(["kill", id])),
    button(isPaused ? "Resume" : "Pause", () => player.act(["pause", id]), { disabled: isDown }),
    button("Wipe disk", () => player.act(["wipe", id])),
    toggle("Slow", run.slowed.has(id), () => player.act(["slow", id])),
    select(
      `Clock of ${id}`,
      run.clocksS.get(id) ?? 0,
      CLOCKS_S.map((seconds) => [seconds, clockText(seconds)]),
      (seconds) => player.act(["clock", id, seconds]),
    ),
    button("Heal all", () => player.act(["heal"]), { class: "apart" }),
    button("Add replica", () => player.act(["add"]), {
      disabled: run.plan.replicas + run.addedCount >= REPLICAS_MAX,
    }),
  );
}

function time(player: Player): Markup {
  const { run, isPlaying, shownMs, furthestMs } = player;
  return h(
    "div.row.bar.time",
    {},
    button(isPlaying ? "Stop time" : "Play", () => player.isPlaying = !isPlaying, {
      class: !isPlaying && "primary",
    }),
    button("Back", () => player.back(), { title: "To just before the last action" }),
    button("Next message", () => player.toNextMessage()),
    button("+3 s", () => player.seek(run.nowMs + 3000)),
    h("input", {
      type: "range",
      "aria-label": "Time",
      max: Math.ceil(furthestMs / STEP_MS),
      value: Math.ceil(shownMs / STEP_MS),
      oninput: ({ target }) => player.seek(STEP_MS * Number(target.value)),
    }),
    h("time", {}, `${(run.nowMs / 1000).toFixed(isPlaying ? 1 : 2)} s`),
    select("Speed", player.speed, SPEEDS, (speed) => player.speed = Number(speed)),
  );
}

function challenge(player: Player): Markup {
  const names = Object.keys(CHALLENGES);
  const chosen = player.run.plan.challenge;
  const begin = (name: string): void =>
    player.reset({ challenge: name, kind: CHALLENGES[name]!.kind, replicas: 3 });
  const tabs = names.map((name, at) =>
    button(player.solved.has(name) ? "✓" : String(at + 1), () => begin(name), {
      title: CHALLENGES[name]!.task,
      "aria-label": `Challenge ${at + 1}`,
      "aria-pressed": String(name === chosen),
    })
  );
  const { task, hint, why, manual } = CHALLENGES[chosen] ?? {};
  const miss = !player.isMet && CHALLENGES[chosen]?.nearMiss(player.run);
  const next = names.find((name) => !player.solved.has(name));
  const body = (): Child[] => {
    if (manual === undefined) {
      return [
        h("p.note", {}, "Click a link to cut it, and a replica to use or break it. Or take a challenge."),
      ];
    }
    if (player.isMet) {
      return [
        h("p", { id: "solved", "data-news": "solved" }, h("b.good", {}, "Solved. "), why),
        h(
          "div.row",
          {},
          next && button("Next challenge", () => begin(next), { class: "primary" }),
          button("Read the manual", () => player.browser.openManual(...manual), { class: "link" }),
        ),
      ];
    }
    return [
      miss && h("p.notable", { id: "miss", "data-news": "miss" }, miss),
      player.showsHint
        ? h("p.note", {}, hint)
        : button("Show a hint", () => player.showsHint = true, { class: "link" }),
    ];
  };
  return h(
    "section.challenge",
    {},
    h("div.row.tabs", {}, h("h2", {}, "Challenges"), tabs),
    h("div", { "aria-live": "polite" }, h("h3", {}, task ?? "Free play"), body()),
    player.solved.count > 0 &&
      h(
        "p.note",
        {},
        `${player.solved.count} of ${names.length} solved. The address of this page proves it.`,
      ),
  );
}

function requestForm(player: Player): Markup {
  const { run, key, value } = player;
  const field = (label: string, name: "key" | "value", onEnter: () => void): Markup =>
    h(
      "label",
      {},
      label,
      h("input", {
        value: player[name],
        maxlength: TEXT_CHARS_MAX,
        autocapitalize: "off",
        oninput: ({ target }) => player[name] = target.value,
        onkeydown: ({ key, repeat, isComposing }) => key === "Enter" && !repeat && !isComposing && onEnter(),
      }),
    );
  // In a strong keyspace, send every write as LINEARIZABLE, because all writes go through Raft. The chosen level
  // applies only to gets there.
  const send = (op: "put" | "get" | "delete") => (): void => {
    if (!isText(player.key) || (op === "put" && !isText(player.value))) return;
    const head = [
      player.through,
      run.plan.kind === "strong" && op !== "get" ? "LINEARIZABLE" : player.level,
      player.key,
    ] as const;
    player.act(op === "put" ? [op, ...head, player.value] : [op, ...head]);
  };
  return h(
    "section.form",
    {},
    h("h2", {}, "Send a request through ", h("b", {}, player.through)),
    h("div.row", {}, field("Key", "key", send("get")), field("Value", "value", send("put"))),
    h(
      "div.levels",
      { role: "group", "aria-label": "Level" },
      levelsOf(run.plan.kind).map((level) =>
        toggle(level, level === player.level, () => player.level = level)
      ),
    ),
    h(
      "div.row",
      {},
      button("Put", send("put"), { class: "primary", disabled: !isText(key) || !isText(value) }),
      button("Get", send("get"), { class: "primary", disabled: !isText(key) }),
      button("Delete", send("delete"), { disabled: !isText(key) }),
      h("span.apart", {}, toggle("Steady load", run.hasLoad, () => player.act(["load"]))),
    ),
  );
}

function requests(player: Player): Markup {
  const { run, opened = run.asked.length - 1 } = player;
  const rows = [...run.asked.entries()].slice(-REQUESTS_MAX).reverse().map(([at, asked]) => {
    const { op, key, value, coordinator } = asked.operation;
    return h(
      "li",
      {},
      h(
        "button",
        {
          type: "button",
          "aria-expanded": String(at === opened),
          onclick: () => player.opened = at === opened ? -1 : at,
        },
        h(
          "span",
          {},
          `${op} ${key} `,
          op === "put" && chip(value!),
          h("span.note", {}, ` ${asked.level}, ${coordinator}`),
        ),
        h("span", {}, outcomeOf(asked, player)),
      ),
      at === opened && [requestDiagram(asked, run), asked.problem && h("p.note", {}, asked.problem)],
    );
  });
  return h("section", {}, h("h2", {}, "Requests"), h("ul.requests", {}, rows));
}

function outcomeOf(
  { endedMs, operation: { op, outcome, value, siblings } }: Asked,
  { isPlaying }: Player,
): Child[] {
  if (endedMs === undefined) return [h("span.note", {}, isPlaying ? "waiting…" : "press Play")];
  if (outcome !== "ok") {
    return [outcome === "fail" ? h("b.bad", {}, "failed") : h("b.notable", {}, "may have happened")];
  }
  if (op !== "get") return [h("b.good", {}, "ok")];
  return siblings?.map((each) => chip(each.value ?? null)) ??
    [value === undefined ? "not found" : chip(value)];
}
