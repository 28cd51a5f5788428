/** The whole page, as a function of the state. */
/** @import { ClusterState } from "../cluster_view.ts" */
/** @import { Markup } from "../../../view/pictures/markup.ts" */
import { h } from "../../../view/pictures/markup.ts";
import { readable } from "./controls.js";
import { faultControls } from "./faults.js";
import { requestForm } from "./form.js";
import { keyTable } from "./keys.js";
import { loginForm } from "./login.js";
import { state } from "./state.js";
import { tabs } from "./tabs.js";

const LOOKS = { healthy: "good", degraded: "notable", failing: "bad", unknown: "notable" };
const PAGES = { Manual: "/manual", "HTTP API": "/docs", "Playground (a simulation)": "/playground" };

/** @param {(secret: string) => void} logIn */
export function wholePage(logIn) {
  const { view, login, silence } = state;
  if (login !== undefined) return [header(undefined), loginForm(login, logIn)];
  if (view === undefined) {
    return [header(undefined), h("p.verdict", { role: "status" }, silence || "Loading…")];
  }
  const hasLongNames = view.replicas.some(({ id }) => id.length > 5);
  const stage = h("section.stage", {}, view.shown.pictures.cluster.map(withChosenReplica));
  return [
    header(view),
    verdict(view),
    silence === "" ? "" : silenceHelp(view),
    h(
      "main",
      { class: [silence !== "" && "outdated", hasLongNames && "long-names"].filter(Boolean).join(" ") },
      h("div.column", {}, stage, view.shown.rights.faults && faultControls(view), causeList(view)),
      h("div.column", {}, keyTable(view), requestForm(view)),
      tabs(view),
    ),
  ];
}

/** @param {ClusterState | undefined} view */
function header(view) {
  // Link to this page on every replica, for use when the replica that serves it is down or paused.
  const links = (view?.replicas ?? []).map(({ id, http }) => {
    // Replace a wildcard address with the page's host, because at 0.0.0.0 a browser would connect to its own
    // machine.
    const address = http?.replace(/^(0\.0\.0\.0|\[::\])(?=:)/, location.hostname);
    const current = id === view?.asked && "page";
    const href = `${location.protocol}//${address}/${location.hash}`;
    return address && h("a", { href, "aria-current": current }, readable(id));
  });
  return h(
    "header",
    {},
    h("h1", {}, "quartet"),
    view &&
      h(
        "nav.row.note",
        { "aria-label": "This page on each replica" },
        `Cluster ${view.cluster}, seen from`,
        links,
      ),
    h(
      "nav.row.note.more",
      { "aria-label": "Other pages" },
      Object.entries(PAGES).map(([text, href]) => h("a", { href }, text)),
    ),
  );
}

/**
 * The banner with the cluster's health. Its height is fixed, so that the controls below do not move when the health
 * changes.
 * @param {ClusterState} view
 */
function verdict({ shown: { health, move } }) {
  if (state.silence !== "") return h("div.verdict.bad", {}, h("p", { role: "status" }, state.silence));
  const [word = "", ...rest] = readable(health.summary).split(":");
  const title = word.charAt(0).toUpperCase() + word.slice(1);
  const causes = health.causes.map(({ text }) => readable(text)).join("; ");
  return h(
    `div.verdict.${LOOKS[health.state]}`,
    {},
    h("p", { role: "status" }, h("b", {}, `${title}:`), rest.join(":"), move && `; ${move}`),
    causes && h("p.note", { "aria-hidden": "true" }, causes),
  );
}

/** @param {ClusterState} view */
function silenceHelp(view) {
  const others = view.replicas.length > 1 ? " The links above open this page on the other replicas." : "";
  return h(
    "section.silence",
    {},
    h(
      "p",
      {},
      `This page is out of date.${others} If ${readable(view.asked)} is down, start it on its machine:`,
    ),
    startLine(view, view.asked),
  );
}

/** @type {(view: ClusterState, id: string) => Markup} */
const startLine = ({ shown }, id) => h("code.command", {}, shown.start_commands[id]);

/** @param {ClusterState} view */
function causeList(view) {
  const { state: word, causes, impact = [], notes = [] } = view.shown.health;
  const items = causes.map(({ kind, replicas, text, remedy }) =>
    h(
      "li",
      {},
      h("p", {}, h("b", {}, readable(text))),
      remedy && h("p.remedy", {}, readable(remedy)),
      kind === "down" && replicas.map((id) => startLine(view, id)),
    )
  );
  const details = causes.flatMap(({ effects }) => effects).map((effect) => h("p.note", {}, readable(effect)));
  return causes.length + notes.length > 0 && h(
    `section.${LOOKS[word]}`,
    {},
    h("h2", {}, "Causes and remedies"),
    items.length > 0 && h("ul.causes", {}, items),
    impact.map((line) => h("p.impact", {}, readable(line))),
    details.length > 0 && h("details", {}, h("summary", {}, "Details"), details),
    notes.map((note) => h("p.note", {}, readable(note))),
  );
}

/**
 * Marks the chosen replica in the picture. The page does this itself, because all browsers get the same picture.
 * @type {(markup: Markup | string) => Markup | string}
 */
function withChosenReplica(markup) {
  if (typeof markup === "string") return markup;
  if (markup.attributes["data-pick"] !== state.replica) {
    return { ...markup, children: markup.children.map(withChosenReplica) };
  }
  return { ...markup, attributes: { ...markup.attributes, "aria-pressed": "true" } };
}
