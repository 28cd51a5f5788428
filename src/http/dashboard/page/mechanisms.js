/** Shows the tables of `client show`, for the keyspace and the key in the form. */
import { at, fill, fillTable, make, set, setText } from "./elements.js";
import { ask } from "./requests.js";

/** A comparison of Merkle trees is work for all replicas, so only a click starts one. */
const ON_CLICK = "merkle";

let mechanism = "events";
let lastQuery = 0;
let isShowing = false;

async function showMechanism() {
  const own = ++lastQuery;
  const query = new URLSearchParams({ mechanism, keyspace: at("keyspace").value, key: at("key").value });
  isShowing = true;
  const { isOk, json } = mechanism === "clocks" && at("key").value === ""
    ? { json: { error: { message: "Enter a key above." } } }
    : await ask("GET", `/v1/show?${query}`, undefined, 60_000);
  if (own !== lastQuery) return;
  isShowing = false;
  const create = () => make("div", {}, make("div", { className: "scroll long" }, make("table")), make("div"));
  const tables = isOk ? json.tables : [{ rows: [], notes: [json.error.message] }];
  fill(at("mechanism"), tables, create, (part, { rows: [header = [], ...rows], notes = [] }) => {
    fillTable(part.querySelector("table"), header, rows);
    fill(part.lastElementChild, notes, () => make("p", { className: "note" }), setText);
  });
}

export function refreshMechanism() {
  if (mechanism !== ON_CLICK && !isShowing) showMechanism();
}

export function listenForMechanisms() {
  const buttons = [...at("mechanisms").children];
  for (const button of buttons) {
    button.addEventListener("click", () => {
      mechanism = button.value;
      for (const each of buttons) set(each, "ariaPressed", String(each === button));
      showMechanism();
    });
  }
}
