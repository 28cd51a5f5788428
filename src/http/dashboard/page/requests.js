/** Sends requests to the replica that served the page, with the secret of the cluster if it has one. */
import { at, setText } from "./elements.js";

const SECRET = "quartet secret";
const TIMEOUT_MS = 10_000;

/**
 * Encodes a secret for a header. Header text has one byte for each character, so each character is one UTF-8
 * byte.
 */
function asHeader(text) {
  return String.fromCharCode(...new TextEncoder().encode(text));
}

/**
 * Sends a request. Returns the `status` of the response and its JSON; `status` is 0 if there was no response,
 * or none with JSON. Never rejects.
 */
export async function ask(method, target, body, timeoutMs = TIMEOUT_MS) {
  const headers = {};
  // The browser forgets the secret when the tab is closed.
  const secret = sessionStorage.getItem(SECRET);
  if (secret !== null) headers.Authorization = asHeader(`Bearer ${secret}`);
  if (body !== undefined) headers["Content-Type"] = "application/json";
  try {
    const response = await fetch(target, {
      method,
      headers,
      body: body === undefined ? undefined : JSON.stringify(body),
      signal: AbortSignal.timeout(timeoutMs),
    });
    const json = await response.json();
    const isLocked = response.status === 401 || response.status === 403 && target === "/v1/cluster";
    if (isLocked) askForSecret(secret !== null);
    return { status: response.status, isOk: response.ok, isLocked, json };
  } catch (error) {
    return { status: 0, isOk: false, json: { error: { code: "no answer", message: error.message } } };
  }
}

function askForSecret(isWrong) {
  const form = at("secret");
  if (!form.hidden) return;
  setText(
    at("secret_problem"),
    isWrong ? "This is neither the secret nor a token with the right monitor." : "",
  );
  form.hidden = false;
  at("secret_text").focus();
}

/** Connects the form for the secret to its action. `onGiven` is called when there is a new secret. */
export function listenForSecret(onGiven) {
  const form = at("secret");
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    sessionStorage.setItem(SECRET, at("secret_text").value);
    at("secret_text").value = "";
    form.hidden = true;
    onGiven();
  });
}
