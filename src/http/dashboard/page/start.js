/** Requests the state of the cluster up to once a second, while the page is visible. */
import { listenForPicks } from "../../../view/pictures/draw.js";
import { showCluster } from "./cluster.js";
import { at, set, setText } from "./elements.js";
import { healAll, toggleBothWays } from "./faults.js";
import { listenForKeys, showKeyspaces } from "./key.js";
import { listenForListing } from "./keys.js";
import { listenForMechanisms, refreshMechanism } from "./mechanisms.js";
import { ask, listenForSecret } from "./requests.js";

const INTERVAL_MS = 1000;

/** Timeout for the state of the cluster. */
const ANSWER_MS = 3000;

let replicas = [];
let answeredMs = performance.now();
let timer;
let isAsking = false;

async function refresh() {
  clearTimeout(timer);
  if (document.hidden || isAsking) return;
  isAsking = true;
  const begunMs = performance.now();
  const answer = await ask("GET", "/v1/cluster", undefined, ANSWER_MS);
  isAsking = false;
  // Without the secret, further requests would fail too.
  if (!answer.isLocked) {
    timer = setTimeout(refresh, Math.max(0, INTERVAL_MS - (performance.now() - begunMs)));
  }
  show(answer);
}

function show({ isOk, isLocked, json }) {
  document.body.classList.toggle("silent", !isOk);
  if (isOk) {
    answeredMs = performance.now();
    replicas = json.replicas;
    showCluster(json);
    showKeyspaces(json);
    refreshMechanism();
    return;
  }
  set(at("live"), "className", "bad");
  const silence = `no status for ${
    Math.round((performance.now() - answeredMs) / 1000)
  } s: try another replica`;
  setText(at("live"), isLocked ? "this page needs a token or the secret" : silence);
}

at("heal_all").addEventListener("click", () => healAll(replicas));
document.addEventListener("visibilitychange", refresh);
listenForSecret(refresh);
listenForPicks(at("picture"), (...ids) => toggleBothWays(...replicas.filter(({ id }) => ids.includes(id))));
listenForKeys();
listenForListing();
listenForMechanisms();
refresh();
