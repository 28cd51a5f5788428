/** Lists and counts the keys of the chosen keyspace. */
import { at, fill, make, setText } from "./elements.js";
import { ask } from "./requests.js";

const KEYS_SHOWN = 100;

/** Increases with each listing, so that an earlier one stops. */
let listing = 0;

async function listKeys() {
  const own = ++listing;
  const path = `/v1/keyspaces/${encodeURIComponent(at("keyspace").value)}/keys`;
  const query = new URLSearchParams(at("prefix").value === "" ? {} : { prefix: at("prefix").value });
  query.set("level", at("level").value);
  let [keys, count] = [[], 0];
  for (let more = true; more;) {
    const { isOk, json } = await ask("GET", `${path}?${query}`);
    if (own !== listing) return;
    if (!isOk) return setText(at("key_count"), `${json.error.code}: ${json.error.message}`);
    keys = [...keys, ...json.entries.map(({ key }) => String(key))].slice(0, KEYS_SHOWN);
    count += json.entries.length;
    more = json.more;
    query.set("after", json.last);
    fill(at("keys"), keys, makeKey, setText);
    const first = count > keys.length ? `; these are the first ${keys.length}` : "";
    setText(at("key_count"), `${count} ${count === 1 ? "key" : "keys"}${more ? " so far" : ""}${first}`);
  }
}

function makeKey() {
  const button = make("button", { type: "button" });
  button.addEventListener("click", () => {
    at("key").value = button.textContent;
    at("key_form").requestSubmit();
  });
  return button;
}

export function listenForListing() {
  at("keys_form").addEventListener("submit", (event) => {
    event.preventDefault();
    listKeys();
  });
  at("keyspace").addEventListener("change", () => {
    listing++;
    at("keys").replaceChildren();
    setText(at("key_count"), "");
  });
}
