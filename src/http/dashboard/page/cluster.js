/** Shows the state of all replicas. */
import { draw } from "../../../view/pictures/draw.js";
import { at, fill, fillTable, make, set, setText, showCell } from "./elements.js";
import { ACTIONS, isCut, toggleLink } from "./faults.js";

const SVG = "http://www.w3.org/2000/svg";
const LOOKS = { healthy: "good", degraded: "notable", failing: "bad" };
const POINTS_MAX = 60;

/** Requests per second by keyspace, the oldest first. */
const history = new Map();

/** Shows an answer of `/v1/cluster`. */
export function showCluster(view) {
  const { replicas, shown } = view;
  set(document, "title", `${view.cluster}: quartet`);
  setText(at("cluster"), view.cluster);
  document.body.classList.toggle("with_faults", view.faults);
  showPages(view);
  const { state, summary, problems } = shown.health;
  setText(at("live"), shown.move === undefined ? summary : `${summary}; ${shown.move}`);
  set(at("live"), "className", LOOKS[state]);
  fill(at("warnings"), problems.length === 0 ? ["none"] : problems, () => make("li"), setText);
  set(at("warnings"), "className", problems.length === 0 ? "" : "notable");
  const cards = replicas.map((replica, index) => [replica, shown.cards[index]]);
  fill(
    at("replicas"),
    cards,
    makeReplica,
    (card, [replica, texts]) => showReplica(card, replica, view, texts),
  );
  draw(at("picture"), shown.pictures.cluster);
  draw(at("keyspace_pictures"), shown.pictures.keyspaces);
  showRates(shown);
  set(at("links_part"), "hidden", replicas.length < 2);
  showLinks(view);
  showRows("agreement", shown.agreement, (text) => /left$|differed$/.test(text) ? "notable" : "");
  showRows("timing", shown.timing);
  showRows("groups", shown.groups, (text) => /^(none|not bootstrapped): /.test(text) ? "bad" : "");
  showRows("faults", shown.faults);
}

/** Shows a table, or hides its part of the page if it has no rows. The last cell of a short row takes the rest. */
function showRows(id, [header, ...rows], lookOf = () => "") {
  set(at(`${id}_part`), "hidden", header === undefined);
  const cells = rows.map((row) =>
    row.map((text, index) => ({
      text,
      look: lookOf(text),
      span: index === row.length - 1 ? header.length - index : 1,
    }))
  );
  fillTable(at(id), header ?? [], cells);
}

/** Links to the dashboards of the replicas, for use when the replica of this page is down or paused. */
function showPages({ replicas, asked }) {
  const pages = replicas.filter(({ http }) => http !== undefined);
  fill(at("pages"), pages, () => make("a"), (link, { id, http }) => {
    setText(link, id);
    // Why replace 0.0.0.0: a browser connects to its own machine at this address.
    const { hostname } = location;
    const [, host, port] = /^(.*):(\d+)$/.exec(http);
    const isAny = host === "0.0.0.0" || host === "[::]";
    set(link, "href", `${location.protocol}//${isAny ? hostname : host}:${port}/`);
    set(link, "ariaCurrent", id === asked ? "page" : null);
  });
}

function makeReplica() {
  const card = make("li", {}, make("h3"), make("p", { className: "state" }), make("dl"));
  const actions = make("div", { className: "actions" });
  for (const [name, act] of Object.entries(ACTIONS)) {
    const button = make("button", { type: "button", textContent: name });
    button.addEventListener("click", () => act(card.replica, card.replicas));
    actions.append(button);
  }
  card.append(actions);
  return card;
}

function showReplica(card, replica, { replicas, asked }, texts) {
  Object.assign(card, { replica, replicas });
  const { id, status, address } = replica;
  const [heading, state, facts, actions] = card.children;
  setText(heading, id);
  set(heading, "title", address);
  setText(state, texts.state);
  set(
    card,
    "className",
    status === undefined || texts.state === "cut off"
      ? "down"
      : texts.state === "ready"
      ? "ready"
      : "unready",
  );
  fill(facts, texts.facts, () => make("div", {}, make("dt"), make("dd")), ({ children }, [name, text]) => {
    setText(children[0], name);
    setText(children[1], text);
    set(children[1], "className", /ahead$|behind$|^\d+ for /.test(text) ? "notable" : "");
  });
  const [pause] = actions.children;
  set(pause, "disabled", id === asked);
  set(
    pause,
    "title",
    id === asked ? `this page comes from ${id}; to pause ${id}, use the page of another replica` : "",
  );
}

/** Shows a row for each replica, with the state of its peers as this replica sees them. */
function showLinks({ replicas, faults, shown }) {
  const rows = replicas.map((target) => {
    const texts = shown.links.slice(1).find(([id]) => id === target.id) ?? [];
    return [
      target.id,
      ...replicas.map((source, index) => ({ source, target, faults, seen: texts[index + 1] ?? "?" })),
    ];
  });
  fillTable(at("links"), ["sees", ...replicas.map(({ id }) => id)], rows, makeLink, showLink);
}

function makeLink() {
  const button = make("button", { type: "button" });
  button.addEventListener("click", () => toggleLink(button.source, button.target));
  return make("td", {}, button);
}

function showLink(cell, { source, target, faults, seen }) {
  const button = cell.firstElementChild;
  Object.assign(button, { source, target });
  const isSelf = source.id === target.id;
  const text = isSelf ? "-" : seen;
  setText(button, text);
  const isLinkCut = !isSelf && isCut(source, target);
  const look = /^(DOWN|CUT)/.test(text) ? "bad" : text.startsWith("up") ? "good" : "";
  set(button, "className", `${look}${isLinkCut ? " cut" : ""}`);
  set(button, "disabled", isSelf || !faults);
  const action = faults ? `; ${isLinkCut ? "heal" : "cut"} the link from ${source.id} to ${target.id}` : "";
  const label = isSelf ? "" : `${target.id} sees ${source.id}: ${text}${action}`;
  set(button, "title", label);
  set(button, "ariaLabel", label);
}

function showRates({ rates: [header, ...rates], per_second }) {
  const rows = rates.map(([keyspace, all, failed, ...latencies], index) => {
    const points = [...history.get(keyspace) ?? [], per_second[index]].slice(-POINTS_MAX);
    history.set(keyspace, points);
    return [keyspace, all, { text: failed, look: failed === "0" ? "" : "bad" }, ...latencies, { points }];
  });
  fillTable(at("rates"), [...header, "last minute"], rows, undefined, showRate);
}

function showRate(cell, value) {
  if (value.points === undefined) return showCell(cell, value);
  if (cell.firstElementChild === null) {
    const chart = document.createElementNS(SVG, "svg");
    chart.setAttribute("viewBox", "0 0 100 20");
    chart.setAttribute("preserveAspectRatio", "none");
    chart.setAttribute("aria-hidden", "true");
    chart.append(document.createElementNS(SVG, "polyline"));
    cell.append(chart);
  }
  cell.firstElementChild.firstElementChild.setAttribute("points", linePoints(value.points));
}

/** The points of a line chart in a box of 100 by 20. */
function linePoints(points) {
  const top = Math.max(1, ...points);
  const first = POINTS_MAX - points.length;
  return points.map((value, index) => {
    const x = (first + index) * 100 / (POINTS_MAX - 1);
    return `${x.toFixed(1)},${(19 - 18 * value / top).toFixed(1)}`;
  }).join(" ");
}
