/** Draws the page after each update, and requests the state of the cluster while the page is visible. */
/** @import { ClusterState } from "../cluster_view.ts" */
import { draw, listenForPicks } from "../../../view/pictures/draw.js";
import { toggleLink } from "./faults.js";
import { copiesPoll } from "./key.js";
import { chooseKeyspace, pagePoll } from "./keys.js";
import { Poll, POLL_MS, SECRET } from "./requests.js";
import { wholePage } from "./screen.js";
import { chosenKeyspace, state, update } from "./state.js";
import { RATE_POINTS, resetTables, tablesPoll } from "./tabs.js";

const root = /** @type {HTMLElement} */ (document.getElementById("root"));
let answeredMs = performance.now();
let tablesSubject = "";
let shownReceipt = state.receipt;

/** @type {Poll<ClusterState>} */
const clusterPoll = new Poll({
  timeoutMs: 3000,
  target: () => "/v1/cluster",
  show({ json }) {
    const seconds = Math.round((performance.now() - answeredMs) / 1000);
    if (json) showCluster(json);
    else update({ silence: `No status for ${seconds} s. Try the page of another replica.` });
    return POLL_MS;
  },
});

/** @param {ClusterState} view */
function showCluster(view) {
  answeredMs = performance.now();
  document.title = `${view.cluster}: quartet`;
  const isFirst = state.view === undefined;
  const rates = new Map(view.keyspaces.map(({ name }, at) => [
    name,
    [...state.rates.get(name) ?? [], view.shown.per_second[at] ?? 0].slice(-RATE_POINTS),
  ]));
  const replica = view.replicas.some(({ id }) => id === state.replica) ? state.replica : view.asked;
  update({ view, rates, replica, silence: "" });
  if (chosenKeyspace() === undefined) chooseKeyspace(view.default_keyspace);
  else if (isFirst) restart(pagePoll, copiesPoll, tablesPoll);
}

/** @param {{ restart(): void }[]} polls */
function restart(...polls) {
  for (const poll of polls) poll.restart();
}

/** @param {string} secret */
function logIn(secret) {
  sessionStorage.setItem(SECRET, secret);
  update({ login: undefined });
  clusterPoll.restart();
}

document.addEventListener("update", () => {
  const subject = JSON.stringify([state.tab, state.keyspace, state.tab === "Vector clocks" && state.key]);
  if (subject !== tablesSubject) resetTables();
  tablesSubject = subject;
  // A request may have changed a key of the table, which is read seldom if its values are large.
  if (state.receipt !== undefined && state.receipt !== shownReceipt) pagePoll.restart();
  shownReceipt = state.receipt;
  draw(root, wholePage(logIn));
});
document.addEventListener("visibilitychange", () => restart(clusterPoll, pagePoll, copiesPoll, tablesPoll));
listenForPicks(root, (...ids) => {
  const [a, b] = state.view?.replicas.filter(({ id }) => ids.includes(id)) ?? [];
  if (a && b) toggleLink(a, b, "both");
  else if (a) update({ replica: a.id });
});
update({});
clusterPoll.restart();
