/** The details and mechanisms of the cluster, one tab each. */
/** @import { ClusterState } from "../cluster_view.ts" */
/** @import { Child, PageEvent } from "../../../view/pictures/markup.ts" */
/** @import { Table } from "../../../view/table.ts" */
import { h } from "../../../view/pictures/markup.ts";
import { button, readable, table } from "./controls.js";
import { isCut, toggleLink } from "./faults.js";
import { Poll, POLL_MS } from "./requests.js";
import { state, update } from "./state.js";

export const RATE_POINTS = 60;

/**
 * The tabs, by title. `parts` draws a tab's own content. `mechanism` selects the tables of `/v1/show` to show below
 * it.
 * @type {Record<string, { parts?: (view: ClusterState) => Child[], mechanism?: string }>}
 */
const TABS = {
  Replicas: { parts: (view) => [replicaTable(view), h("p.note.whole", {}, DISK_NOTE)] },
  Links: { parts: linkParts },
  Requests: { parts: (view) => [rateTable(view)] },
  Events: { mechanism: "events" },
  Raft: { parts: raftParts },
  Ring: {
    parts: (view) => [...picturesOf(view, "ring"), h("h2.whole", {}, `The placement of ${state.keyspace}`)],
    mechanism: "ring",
  },
  Repair: { parts: repairParts },
  Gossip: { mechanism: "gossip" },
  "Vector clocks": { mechanism: "clocks" },
  Storage: { mechanism: "storage" },
  Configuration: { mechanism: "config" },
};

const DISK_NOTE =
  "“disk used” includes the space that a replica reserves for its log, even while it has no keys.";

/** Whether a comparison of Merkle trees was requested. Only a click starts one, because it loads all replicas. */
let isComparing = false;

/** @type {Poll<{ tables: Table[] }>} */
export const tablesPoll = new Poll({
  timeoutMs: 60_000,
  target() {
    const { keyspace, key, tab, view } = state;
    const mechanism = isComparing ? "merkle" : TABS[tab]?.mechanism;
    if (view === undefined || mechanism === undefined || lacksKey()) return undefined;
    return `/v1/show?${new URLSearchParams({ mechanism, keyspace, key })}`;
  },
  show({ json, error }) {
    isComparing = false;
    update({ tables: error ? [{ rows: [], notes: [error.message] }] : json.tables });
    return POLL_MS;
  },
});

/** Drops the tables and their request, after a change of the tab, the keyspace or the key. */
export function resetTables() {
  isComparing = false;
  state.tables = [];
  tablesPoll.restart();
}

function lacksKey() {
  return TABS[state.tab]?.mechanism === "clocks" && state.key === "";
}

/** @type {(title: string, content: Child, note?: string) => Child} */
const part = (title, content, note) =>
  content && h("div.part", {}, h("h2", {}, title), content, note && h("p.note", {}, note));

/** @type {(view: ClusterState, kind: "ring" | "logs") => Child[]} */
const picturesOf = ({ shown }, kind) =>
  shown.pictures.keyspaces.filter((each) => each.attributes["data-kind"] === kind);

/** @param {ClusterState} view */
function replicaTable({ replicas, shown: { cards } }) {
  const rows = replicas.map(({ id, address, status }, at) => {
    const { state = "", facts = [] } = cards[at] ?? {};
    return [id, address, state, ...status ? facts.map(([, text]) => text) : []];
  });
  const names = cards[0]?.facts.map(([name]) => name) ?? [];
  return table([["replica", "address", "state", ...names], ...rows], replicaLook);
}

/** @type {(text: string, column: number) => string | false} */
function replicaLook(text, column) {
  if (column === 2) return text === "ready" ? "good" : "bad";
  return column > 2 && /ahead$|behind$|^\d+ for /.test(text) && "notable";
}

/** @param {ClusterState} view */
function linkParts({ replicas, shown }) {
  const { faults } = shown.rights;
  const rows = replicas.map((target) => {
    const [, ...texts] = shown.links.slice(1).find(([id]) => id === target.id) ?? [];
    const cells = replicas.map((source, at) => {
      if (source === target) return "-";
      const text = readable(texts[at] ?? "?");
      const isLinkCut = isCut(source, target);
      const verb = isLinkCut ? "heal" : "cut";
      const action = faults ? `; ${verb} the link from ${source.id} to ${target.id}` : "";
      const label = readable(`${target.id} sees ${source.id}: ${text}${action}`);
      const look = /^(DOWN|CUT)/.test(text) ? "bad" : text.startsWith("up") && "good";
      const attributes = { class: look, title: label, "aria-label": faults && label, "data-cut": isLinkCut };
      return faults
        ? button(text, () => toggleLink(source, target, "to"), attributes)
        : h("span", attributes, text);
    });
    return [target.id, ...cells];
  });
  const note = "Each row shows whether the messages of the others arrive at one replica." +
    (faults ? " Click a cell to cut or heal that direction." : "");
  return [
    part("Each direction of the links", table([["sees", ...replicas.map(({ id }) => id)], ...rows]), note),
    part("Round trips and syncs", table(shown.timing)),
    part("Injected faults", table(shown.faults)),
  ];
}

/** @param {ClusterState} view */
function rateTable({ shown: { rates: [header = [], ...rates] } }) {
  const rows = rates.map((row) => {
    const values = state.rates.get(row[0] ?? "") ?? [];
    const top = Math.max(1, ...values);
    const points = values.map((value, at) => `${RATE_POINTS - values.length + at},${19 - 18 * value / top}`);
    const box = { viewBox: `0 0 ${RATE_POINTS} 20`, preserveAspectRatio: "none", "aria-hidden": "true" };
    return [...row, h("svg.chart", box, h("polyline", { points: points.join(" ") }))];
  });
  return part(
    "Client requests to all replicas",
    table([[...header, "last minute"], ...rows], (text, column) => column === 2 && text !== "0" && "bad"),
    "p50 and p99 are percentiles of the latency.",
  );
}

/** @param {ClusterState} view */
function raftParts(view) {
  const all = table(view.shown.groups, (text) => /^(none|not bootstrapped): /.test(text) && "bad");
  if (all === undefined) return [h("p.note", {}, "There is no strong keyspace.")];
  return [...picturesOf(view, "logs"), h("div.part.whole", {}, h("h2", {}, "All strong keyspaces"), all)];
}

/** @param {ClusterState} view */
function repairParts({ shown }) {
  const compare = () => {
    isComparing = true;
    update({ tables: [{ rows: [], notes: ["Comparing…"] }] });
    tablesPoll.restart();
  };
  return [
    part(
      "Equal copies",
      table(shown.agreement, (text) => /left$|differed$/.test(text) && "notable"),
      "The time since the copies of two replicas were last equal, and the number of keys that differed before.",
    ),
    part(
      "Merkle trees",
      shown.rights.repair && h("div.row", {}, button(`Compare the trees of ${state.keyspace}`, compare)),
      "The comparison repairs nothing.",
    ),
  ];
}

/** @param {PageEvent} event */
function moveAmongTabs(event) {
  const names = Object.keys(TABS);
  const at = names.indexOf(state.tab);
  const next = { ArrowLeft: at - 1, ArrowRight: (at + 1) % names.length, Home: 0, End: -1 }[event.key ?? ""];
  if (next === undefined) return;
  event.preventDefault();
  update({ tab: names.at(next) });
  /** @type {HTMLElement | null} */ (document.querySelector("[role=tab][aria-selected=true]"))?.focus();
}

/** @param {ClusterState} view */
export function tabs(view) {
  const buttons = Object.keys(TABS).map((tab) =>
    button(tab, () => update({ tab }), {
      role: "tab",
      "aria-selected": String(tab === state.tab),
      tabindex: tab === state.tab ? 0 : -1,
    })
  );
  const tables = state.tables.map(({ rows, notes = [] }) =>
    h("div.part.whole", {}, table(rows), notes.map((note) => h("p.note", {}, readable(note))))
  );
  return h(
    "section.details",
    {},
    h("div.row", { role: "tablist", "aria-label": "Details", onkeydown: moveAmongTabs }, buttons),
    h(
      "div",
      { role: "tabpanel", "aria-label": state.tab, tabindex: 0 },
      TABS[state.tab]?.parts?.(view),
      lacksKey() ? h("p.note", {}, "Choose a key above.") : tables,
    ),
  );
}
