/** The form that sends requests for one key, with their receipts and the copies of the key. */
/** @import { KeyCopies } from "../copies.ts" */
/** @import { Receipt, Sibling } from "../../../protocol/reply.ts" */
/** @import { Step } from "./state.js" */
import { h } from "../../../view/pictures/markup.ts";
import { button, form, select, VERBATIM } from "./controls.js";
import { copiesIntervalMs, copyList, timeText } from "./copies.js";
import { ask, Poll, TYPING_MS } from "./requests.js";
import { chosenKeyspace, state, update } from "./state.js";
import { traceDiagram } from "./trace.js";

/** @typedef {Omit<Receipt, "trace"> & { trace?: Step[], value?: string, siblings?: Sibling[] }} KeyReply */
/** @typedef {import("./requests.js").Answer<KeyReply>} KeyAnswer */

const LEVELS = { eventual: ["ONE", "TWO", "THREE", "QUORUM", "ALL"], strong: ["LINEARIZABLE", "ONE"] };

/** Increases with each request and each choice of a key, so that a late receipt is dropped. */
let requestSerial = 0;

/** @type {Poll<KeyCopies>} */
export const copiesPoll = new Poll({
  target: () => state.key === "" ? undefined : keyPath("copies"),
  show({ json, error }) {
    update({ copies: error ? error.message : json });
    return copiesIntervalMs(json ? [json] : []);
  },
});

export function keyspacePath() {
  return `/v1/keyspaces/${encodeURIComponent(state.keyspace)}`;
}

/**
 * The key is in the query, because browsers remove the segments `.` and `..` from a path.
 * @param {string} collection
 */
function keyPath(collection) {
  return `${keyspacePath()}/${collection}?${new URLSearchParams({ key: state.key })}`;
}

/** @param {string} key */
export function chooseKey(key, delayMs = 0) {
  if (key === state.key) return;
  requestSerial++;
  update({ key, context: undefined, receipt: undefined, copies: "" });
  copiesPoll.restart(delayMs);
}

/**
 * With siblings, a delete without a context replaces nothing, so a get and a second delete follow, as in
 * `client/delete.ts`. Only such a keyspace answers with a context and no session.
 * @type {(target: string, context: string | undefined) => Promise<KeyAnswer>}
 */
async function deleteKey(target, context) {
  if (context !== undefined) return ask("DELETE", `${target}&${new URLSearchParams({ context })}`);
  /** @type {KeyAnswer} */
  const first = await ask("DELETE", target);
  if (first.json?.context === undefined || first.json.session !== undefined) return first;
  /** @type {KeyAnswer} */
  const read = await ask("GET", target);
  const seen = (read.error ?? read.json).context;
  return seen === undefined ? read : deleteKey(target, seen);
}

/** @param {"GET" | "PUT" | "DELETE"} method */
async function sendRequest(method) {
  const { context, value, level } = state;
  const target = `${keyPath("keys")}&${new URLSearchParams({ level, trace: "true" })}`;
  const body = method === "PUT" ? { value, context } : undefined;
  const serial = ++requestSerial;
  const begunMs = performance.now();
  update({ receipt: { text: "waiting…", look: "note", trace: [] } });
  /** @type {KeyAnswer} */
  const { json, error } =
    await (method === "DELETE" ? deleteKey(target, context) : ask(method, target, { body }));
  if (serial !== requestSerial) return;
  const verb = method === "GET" ? "answered" : "acked";
  const parts = error
    ? [`${error.code}: ${error.message}`, error.acked?.length && `${verb} ${error.acked.join(" ")}`]
    : [...receiptParts(json, verb), `${(performance.now() - begunMs).toFixed(1)} ms`];
  const failureLook = error?.code === "not_found" ? "note" : "bad";
  const { trace = [], context: nextContext = context } = error ?? json;
  update({
    context: nextContext,
    receipt: { text: parts.filter(Boolean).join(" · "), look: error ? failureLook : "good", trace },
    // What the user has typed meanwhile stays.
    value: state.value === value ? json?.value ?? value : state.value,
  });
  copiesPoll.restart();
}

/** @type {(reply: KeyReply, verb: string) => (string | false | undefined)[]} */
function receiptParts({ acked, level, copies, owed, repaired, siblings, version, coordinator }, verb) {
  return [
    "ok",
    `${verb} ${acked.join(" ")} (${level} of ${copies})`,
    siblings && `${siblings.length} siblings`,
    owed.length > 0 && `owed ${owed.join(" ")}`,
    repaired.length > 0 && `repaired ${repaired.join(" ")}`,
    verb === "answered" && version && `written ${timeText(version.wall_ms)}`,
    `coordinator ${coordinator}`,
  ];
}

/** @param {import("../cluster_view.ts").ClusterState} view */
export function requestForm({ asked }) {
  const { key, value, level, copies, receipt } = state;
  const { mode = "eventual", copies: count = 1, keys } = chosenKeyspace() ?? {};
  const levels = LEVELS[mode].filter((each) => ["ONE", "TWO", "THREE"].indexOf(each) < count);
  const disabled = key === "";
  const keyField = h("input", {
    ...VERBATIM,
    // The field would drop line breaks, and so show another key.
    value: key.replaceAll("\n", "\\u000a").replaceAll("\r", "\\u000d"),
    placeholder: keys === "byte" && "0 to 255",
    oninput: ({ target }) => chooseKey(target.value, TYPING_MS),
  });
  const valueField = h("textarea", {
    ...VERBATIM,
    rows: 1,
    value,
    oninput: ({ target }) => update({ value: target.value }),
  });
  return h(
    "section.request",
    {},
    h("h2", {}, "Send a request through ", h("b", {}, asked)),
    form(
      "form.row",
      () => sendRequest("GET"),
      h("label", {}, "Key", keyField),
      h("label", {}, "Value", valueField),
      h(
        "div.row",
        {},
        select("Level", level, levels.map((each) => [each]), (level) => update({ level })),
        button("Put", () => sendRequest("PUT"), { class: "primary", disabled }),
        h("button.primary", { disabled }, "Get"),
        button("Delete", () => sendRequest("DELETE"), { disabled }),
      ),
    ),
    h("p", { id: "receipt", role: "status", class: receipt?.look }, receipt?.text),
    typeof copies === "string" ? copies && h("p.notable", {}, copies) : copyList(copies),
    receipt && receipt.trace.length > 0 && traceDiagram(receipt.trace),
  );
}
