/**
 * Shows the copies of a key on every replica. Sends requests for the key, and shows their receipts and
 * traces.
 */
import { at, fill, make, set, setText } from "./elements.js";
import { ask } from "./requests.js";

const LEVELS = { eventual: ["ONE", "TWO", "THREE", "QUORUM", "ALL"], strong: ["LINEARIZABLE", "ONE"] };
const VALUE_CHARS_SHOWN = 2000;

/** Steps that begin the wait for a replica, and steps that end it. */
const ASKING = new Set(["asked", "repairing"]);
const ANSWERS = new Set(["acked", "answered", "refused", "died", "deadline", "repaired"]);

/** Time until the copies are read again. Large copies are read less often. */
const COPIES_MS = 1000;
const CHARS_PER_SECOND = 100_000;

let keyspaces = [];
/** The key whose copies are shown; undefined if no key is chosen. */
let chosen;
/**
 * Context of the latest known versions of the chosen key: a write with this context replaces them. Undefined
 * until a response has a context.
 */
let context;
let copiesTimer;

/** Shows the keyspaces of the cluster in the form. */
export function showKeyspaces(view) {
  if (JSON.stringify(keyspaces) === JSON.stringify(view.keyspaces)) return;
  keyspaces = view.keyspaces;
  const select = at("keyspace");
  const kept = keyspaces.find(({ name }) => name === select.value)?.name;
  fill(select, keyspaces, () => make("option"), (option, { name }) => setText(option, name));
  select.value = kept ?? view.default_keyspace;
  showLevels();
}

function showLevels() {
  const { mode, copies, default_level, keys } = keyspaces.find(({ name }) => name === at("keyspace").value);
  const isPossible = (level) => ({ TWO: 2, THREE: 3 }[level] ?? 1) <= copies;
  fill(at("level"), LEVELS[mode].filter(isPossible), () => make("option"), setText);
  at("level").value = default_level;
  set(at("key"), "placeholder", keys === "byte" ? "0 to 255" : "text");
}

function pathOf({ keyspace, key }, collection) {
  const path = `/v1/keyspaces/${encodeURIComponent(keyspace)}/${collection}`;
  // Browsers remove the segments `.` and `..` from a path.
  return /^\.\.?$/.test(key) ? `${path}?key=${key}&` : `${path}/${encodeURIComponent(key)}?`;
}

/** Reads the copies of the chosen key. Repeats this as long as the key is chosen and the page is visible. */
async function refreshCopies() {
  clearTimeout(copiesTimer);
  const asked = chosen;
  if (asked === undefined || document.hidden) return;
  const { isOk, json } = await ask("GET", pathOf(asked, "copies"));
  if (asked !== chosen) return;
  const copies = isOk ? json.copies : [];
  const versions = copies.flatMap((copy) => copy.versions ?? []);
  const newest = Math.max(...versions.map(({ stamp }) => stamp));
  fill(at("copies"), copies, makeCopy, (item, copy) => showCopy(item, copy, newest));
  if (!isOk) showReceipt(json.error.message, "bad");
  const chars = versions.reduce((sum, { value = "" }) => sum + value.length, 0);
  clearTimeout(copiesTimer);
  copiesTimer = setTimeout(refreshCopies, Math.max(COPIES_MS, 1000 * chars / CHARS_PER_SECOND));
}

function makeCopy() {
  return make("li", {}, make("h3"), make("div"));
}

function showCopy(item, { id, is_replica, versions, error }, newest) {
  const [heading, list] = item.children;
  const isStale = is_replica && newest > 0 && versions?.some(({ stamp }) => stamp === newest) === false;
  setText(heading, isStale ? `${id}: lacks the newest version` : id);
  set(item, "className", error ? "down" : !is_replica ? "foreign" : isStale ? "stale" : "");
  const texts = error
    ? [{ value: `error: ${error.message}`, note: "" }]
    : versions.length === 0
    ? [{ value: is_replica ? "nothing" : "holds no copies of this key", note: "" }]
    : versions.map((version) => ({ ...version, note: noteOf(version) }));
  fill(list, texts, () => make("div", {}, make("pre"), make("small")), (part, { value, note }) => {
    const [text, small] = part.children;
    const isDeleted = value === undefined;
    setText(text, isDeleted ? "deleted" : shorten(value));
    set(text, "className", isDeleted || note === "" ? "word" : "");
    setText(small, note);
  });
}

function noteOf(version) {
  return `version ${version.stamp} ${version.origin.split(".")[0]}, written ${timeText(version.wall_ms)}`;
}

function shorten(value) {
  const rest = value.length - VALUE_CHARS_SHOWN;
  return rest <= 0 ? value : `${value.slice(0, VALUE_CHARS_SHOWN)}… and ${rest} more characters`;
}

function showReceipt(text, look) {
  setText(at("receipt"), text);
  set(at("receipt"), "className", look);
}

function choose() {
  const next = { keyspace: at("keyspace").value, key: at("key").value };
  if (chosen?.keyspace === next.keyspace && chosen.key === next.key) return;
  chosen = next.key === "" ? undefined : next;
  context = undefined;
  showReceipt("", "");
  showTrace([]);
  if (chosen === undefined) fill(at("copies"), [], makeCopy, showCopy);
  else refreshCopies();
}

async function sendRequest(method) {
  choose();
  const query = new URLSearchParams({ level: at("level").value, trace: "true" });
  if (method === "DELETE" && context !== undefined) query.set("context", context);
  const body = method === "PUT" ? { value: at("value").value, context } : undefined;
  const begunMs = performance.now();
  const asked = chosen;
  const { isOk, json } = await ask(method, pathOf(asked, "keys") + query, body);
  if (asked !== chosen) return;
  const tookMs = performance.now() - begunMs;
  context = (isOk ? json : json.error).context ?? context;
  if (isOk) {
    if (method === "GET") at("value").value = json.value;
    showReceipt(receiptText(json, method === "GET", tookMs), "good");
  } else {
    const verb = method === "GET" ? "answered" : "acked";
    const acked = json.error.acked?.length > 0 ? `  ·  ${verb} ${json.error.acked.join(" ")}` : "";
    const isMissing = json.error.code === "not_found";
    showReceipt(`${json.error.code}: ${json.error.message}${acked}`, isMissing ? "" : "bad");
  }
  showTrace((isOk ? json : json.error).trace ?? []);
  refreshCopies();
}

/** The receipt of a request, such as `ok  ·  acked r1 r3 (TWO of 3)  ·  owed r2  ·  …`. */
function receiptText(receipt, isRead, tookMs) {
  const { acked, level, copies, owed, repaired, siblings, version, coordinator } = receipt;
  return [
    "ok",
    `${isRead ? "answered" : "acked"} ${acked.join(" ")} (${level} of ${copies})`,
    ...siblings === undefined ? [] : [`${siblings.length} siblings`],
    ...owed.length > 0 ? [`owed ${owed.join(" ")}`] : [],
    ...repaired.length > 0 ? [`repaired ${repaired.join(" ")}`] : [],
    ...isRead && version ? [`written ${timeText(version.wall_ms)}`] : [],
    `coordinator ${coordinator}`,
    `${tookMs.toFixed(1)} ms`,
  ].join("  ·  ");
}

function timeText(wallMs) {
  return new Date(wallMs).toLocaleString();
}

/** Draws a lane for each replica, with a bar while another replica waits for it, and a dot for each step. */
function showTrace(trace) {
  set(at("trace_part"), "hidden", trace.length === 0);
  // A step without a replica was taken by the last replica that received the request.
  let receiver = "";
  const steps = trace.map((step) => {
    if (step.what === "received") receiver = step.replica ?? receiver;
    return { ...step, who: step.replica ?? receiver };
  });
  const endMs = Math.max(0.001, ...steps.map(({ at_ms }) => at_ms));
  const ids = [...new Set(steps.flatMap(({ who, replicas = [] }) => [who, ...replicas]))];
  const lanes = ids.map((id) => ({ id, marks: marksOf(id, steps, endMs) }));
  fill(at("lanes"), lanes, () => make("div", {}, make("b"), make("span")), (lane, { id, marks }) => {
    const [name, track] = lane.children;
    setText(name, id);
    fill(track, marks, () => make("i"), (mark, { fromMs, toMs, look, title = "" }) => {
      set(mark, "className", look);
      set(mark, "title", title);
      mark.style.left = `${100 * fromMs / endMs}%`;
      mark.style.width = toMs === undefined ? "" : `${100 * (toMs - fromMs) / endMs}%`;
    });
  });
  const makeStep = () => make("li", {}, make("span"), make("b"), make("span"));
  fill(at("steps"), steps, makeStep, (item, { at_ms, who, text }) => {
    [`${at_ms.toFixed(3)} ms`, who, text].forEach((part, index) => setText(item.children[index], part));
  });
}

function marksOf(id, steps, endMs) {
  const asking = steps.filter(({ what, replicas }) => ASKING.has(what) && replicas?.includes(id));
  const bars = asking.map(({ at_ms: fromMs }) => {
    const isAnswer = ({ at_ms, what, replica, replicas }) =>
      at_ms >= fromMs && ANSWERS.has(what) && (replica === id || !replica && replicas?.includes(id));
    const answer = steps.find(isAnswer);
    const isGood = ["acked", "answered", "repaired"].includes(answer?.what);
    return { fromMs, toMs: answer?.at_ms ?? endMs, look: isGood ? "bar" : "bar failed" };
  });
  const dots = steps.filter(({ who }) => who === id).map(({ at_ms, what, text }) => ({
    fromMs: at_ms,
    look: `dot ${what}`,
    title: `${at_ms.toFixed(3)} ms: ${text}`,
  }));
  return [...bars, ...dots];
}

/** Connects the form for keys to its actions. */
export function listenForKeys() {
  document.addEventListener("visibilitychange", refreshCopies);
  at("keyspace").addEventListener("change", () => {
    showLevels();
    choose();
  });
  at("key").addEventListener("change", choose);
  at("key_form").addEventListener("submit", (event) => {
    event.preventDefault();
    sendRequest(event.submitter?.value ?? "GET");
  });
}
