/**
 * `/docs`: a page that shows `/openapi.json` and sends requests. Text from the document and from responses is
 * never inserted as HTML.
 * @module
 */
import type { HttpResponse } from "../server/exchange.ts";
import { htmlResponse } from "./html.ts";

const STYLE = `
body { overflow-wrap: anywhere; }
h1 { margin-bottom: 0; }
details { border: 1px solid #8886; border-radius: 6px; margin: .5rem 0; }
summary { padding: .5rem .75rem; cursor: pointer; }
summary b { display: inline-block; min-width: 4.5rem; }
summary code { font-weight: 600; }
summary span { opacity: .75; margin-left: .75rem; }
form { padding: 0 .75rem .75rem; display: grid; grid-template-columns: minmax(8rem, 14rem) 1fr; gap: .35rem .75rem; align-items: center; }
form p, form pre, form button, form div { grid-column: 1 / -1; margin: .25rem 0; }
form button { justify-self: start; padding: .3rem 1rem; font: inherit; }
label { align-self: center; }
label small { display: block; opacity: .7; }
input, textarea, select { font: inherit; padding: .25rem .4rem; min-width: 0; box-sizing: border-box; width: 100%; }
textarea { font-family: ui-monospace, monospace; min-height: 4rem; }
.get b { color: #2a7ae2; } .put b { color: #b8740f; } .delete b { color: #d33; }
@media (max-width: 40rem) {
  form { grid-template-columns: minmax(0, 1fr); }
  form > span { display: none; }
  summary span { display: block; margin-left: 0; }
}
`;

const SCRIPT = `
"use strict";
const make = (name, fields = {}, ...children) => {
  const element = Object.assign(document.createElement(name), fields);
  element.append(...children);
  return element;
};
const prose = (text) => text.split("\\x60").map((part, at) => at % 2 === 0 ? part : make("code", { textContent: part }));
let secret = "";
// A header has one byte per character: these characters are the UTF-8 bytes of the text.
const asHeader = (text) => String.fromCharCode(...new TextEncoder().encode(text));
// Keeps all digits of a number, which a double may round. Needs a browser with JSON.rawJSON.
const asWritten = (name, value, context) => typeof value === "number" && context && JSON.rawJSON ? JSON.rawJSON(context.source) : value;
const resolved = (schema, all) => schema.$ref ? all[schema.$ref.split("/").pop()] : schema;
const marked = (name, isRequired) => isRequired ? name + " (required)" : name;
const sampleOf = (type, schema) => {
  if (schema.type === "string") return "";
  const names = schema.required ?? Object.keys(schema.properties ?? {});
  const sample = schema.examples?.[0] ?? Object.fromEntries(names.map((name) => [name, schema.properties[name].example ?? ""]));
  return type === "application/json" ? JSON.stringify(sample, undefined, 1) : String(new URLSearchParams(sample));
};
// Appends the events of a stream to the output as they come, with a button that stops the stream. A progress event
// stays only until the next event, because such events would bury the changes.
const showEvents = async (answer, out, request) => {
  const stop = make("button", { type: "button", textContent: "Stop", onclick: () => request.abort() });
  const events = new Text();
  const progress = new Text();
  out.before(stop);
  out.append(events, progress);
  try {
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    let unfinished = "";
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      const texts = (unfinished + part.value).split("\\n\\n");
      unfinished = texts.pop();
      for (const text of texts) {
        progress.data = "";
        (/^event: progress$/m.test(text) ? progress : events).appendData(text + "\\n\\n");
      }
    }
    out.append("The replica has ended the stream.");
  } catch (error) {
    out.append(request.signal.aborted ? "Stopped." : "The connection was lost: " + error.message);
  }
  stop.remove();
};
const fieldFor = (parameter) => {
  const choices = parameter.schema?.enum;
  const input = choices
    ? make("select", {}, make("option", { value: "", textContent: "" }), ...choices.map((text) => make("option", { value: text, textContent: text })))
    : make("input", { autocomplete: "off" });
  input.required = parameter.required;
  input.name = parameter.in + ":" + parameter.name;
  input.id = crypto.randomUUID?.() ?? String(Math.random());
  const label = make("label", { htmlFor: input.id }, marked(parameter.name, parameter.required), make("small", {}, ...prose(parameter.in + (parameter.description ? ": " + parameter.description : ""))));
  return [label, input];
};
const operationOf = (path, method, operation, all) => {
  const answers = make("div", { ariaLive: "polite" });
  const form = make("form");
  if (operation.description) form.append(make("p", {}, ...prose(operation.description)));
  const parameters = operation.parameters ?? [];
  for (const parameter of parameters) form.append(...fieldFor(parameter));
  const content = operation.requestBody?.content;
  // A browser sends no body with GET.
  const hasBody = content !== undefined && method !== "get";
  if (hasBody) {
    const types = Object.keys(content);
    const type = make("select", { name: "type", ariaLabel: "type of the body" }, ...types.map((text) => make("option", { value: text, textContent: text })));
    const body = make("textarea", { name: "body", ariaLabel: "body", spellcheck: false });
    let sample = "";
    const needs = make("small");
    const showSample = () => {
      const schema = resolved(content[type.value].schema, all);
      // Keep text that the user has entered.
      if (body.value === sample) body.value = sample = sampleOf(type.value, schema);
      const names = (schema.items ?? schema).required;
      needs.textContent = names ? "required in " + (schema.items ? "each item: " : "it: ") + names.join(", ") : "";
    };
    type.addEventListener("change", showSample);
    showSample();
    form.append(make("label", {}, marked("body", operation.requestBody.required), needs), type, make("span"), body);
  }
  const codes = Object.entries(operation.responses).map(([status, { description }]) => status + " " + description).join("\\n");
  form.append(make("button", { textContent: "Send" }), answers, make("pre", { textContent: codes }));
  let last;
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    // End the previous read, because a watch never ends by itself and a browser has only six connections to a host.
    if (method === "get") last?.abort();
    const request = last = new AbortController();
    // Give each request an output of its own, so that no answer is taken for that of another request.
    for (const old of answers.querySelectorAll(method === "get" ? "pre" : "pre:not([aria-busy])")) old.remove();
    const out = make("pre");
    answers.prepend(out);
    let line = "";
    try {
      const data = new FormData(form);
      const headers = new Headers();
      const query = new URLSearchParams();
      let target = path;
      for (const { name, in: place } of parameters) {
        const value = String(data.get(place + ":" + name) ?? "");
        if (place === "path" && /^[.][.]?$/.test(value) && target.endsWith("/{" + name + "}")) {
          // Browsers remove the segments . and .. from a path.
          target = target.slice(0, -name.length - 3);
          query.set(name, value);
        } else if (place === "path") target = target.replace("{" + name + "}", () => encodeURIComponent(value));
        else if (value !== "" && place === "query") query.set(name, value);
        else if (value !== "" && place === "header") headers.set(name, asHeader(value));
      }
      if (secret !== "") headers.set("Authorization", asHeader("Bearer " + secret));
      const init = { method: method.toUpperCase(), headers, signal: request.signal };
      if (hasBody) {
        headers.set("Content-Type", String(data.get("type")));
        init.body = String(data.get("body"));
      }
      if (String(query) !== "") target += "?" + query;
      line = init.method + " " + target + "\\n";
      out.textContent = line + "waiting…";
      out.ariaBusy = "true";
      const answer = await fetch(target, init).finally(() => out.ariaBusy = null);
      const head = line + answer.status + " " + answer.statusText + "\\n\\n";
      if (answer.headers.get("Content-Type")?.startsWith("text/event-stream")) {
        out.textContent = head;
        return await showEvents(answer, out, request);
      }
      const body = await answer.text();
      let shown = body;
      try { shown = JSON.stringify(JSON.parse(body, asWritten), undefined, 2); } catch { /* Not JSON: shown as text. */ }
      out.textContent = head + shown;
    } catch (error) {
      out.textContent = line + "no response: " + error.message;
    }
  });
  return make("details", { className: method }, make("summary", {}, make("b", { textContent: method.toUpperCase() }), make("code", { textContent: path }), make("span", { textContent: operation.summary })), form);
};
fetch("/openapi.json").then((answer) => answer.json()).then((api) => {
  document.getElementById("version").textContent = api.info.version;
  document.getElementById("about").append(...prose(api.info.description));
  const main = document.getElementById("operations");
  if (api.security) {
    const input = make("input", { type: "password", autocomplete: "off", ariaLabel: "secret" });
    input.addEventListener("input", () => secret = input.value);
    main.append(make("p", {}, "Enter a token or the secret. The page sends it with your requests and does not store it:", input));
  }
  for (const [path, methods] of Object.entries(api.paths)) {
    for (const [method, operation] of Object.entries(methods)) main.append(operationOf(path, method, operation, api.components.schemas));
  }
}).catch((error) => {
  document.getElementById("about").textContent = "Could not load the description: " + error.message;
});
`;

/** The HTTP response that contains the `/docs` page. */
export const DOCS_PAGE: HttpResponse = htmlResponse({
  title: "quartet: the HTTP API",
  style: STYLE,
  script: SCRIPT,
  body: `<h1>quartet <small id="version"></small></h1>
<p id="about"></p>
<p><a href="/manual">The manual</a> · <a href="/openapi.json">openapi.json</a>, the machine-readable description</p>
<main id="operations"></main>`,
});
