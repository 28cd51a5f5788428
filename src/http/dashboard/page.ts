/**
 * The dashboard as one page without external resources. Its script consists of the modules in `page/`.
 * The texts about the cluster come from the replica (`cluster_view.ts`). `page/deno.json` checks the types
 * of the modules apart from the rest, so that the globals of a browser stay unknown to the replica's code.
 * @module
 */
import type { HttpResponse } from "../server/exchange.ts";
import { withReadableIds } from "../../base/readable_ids.ts";
import { htmlResponse } from "../pages/html.ts";
import draw from "../../view/pictures/draw.js" with { type: "text" };
import { h } from "../../view/pictures/markup.ts";
import look from "../../view/pictures/page.css" with { type: "text" };
import pictures from "../../view/pictures/pictures.css" with { type: "text" };
import style from "./page/page.css" with { type: "text" };
import controls from "./page/controls.js" with { type: "text" };
import copies from "./page/copies.js" with { type: "text" };
import draft from "./page/draft.js" with { type: "text" };
import faults from "./page/faults.js" with { type: "text" };
import form from "./page/form.js" with { type: "text" };
import key from "./page/key.js" with { type: "text" };
import keys from "./page/keys.js" with { type: "text" };
import login from "./page/login.js" with { type: "text" };
import outcomes from "./page/outcomes.js" with { type: "text" };
import receipt from "./page/receipt.js" with { type: "text" };
import requests from "./page/requests.js" with { type: "text" };
import screen from "./page/screen.js" with { type: "text" };
import start from "./page/start.js" with { type: "text" };
import state from "./page/state.js" with { type: "text" };
import tabs from "./page/tabs.js" with { type: "text" };
import trace from "./page/trace.js" with { type: "text" };

/**
 * The modules of the script, each after its imports. They are JavaScript, because a browser cannot load TypeScript.
 */
const MODULES: readonly string[] = [
  `const h = ${h};`,
  `const withReadableIds = ${withReadableIds};`,
  draw,
  state,
  requests,
  controls,
  outcomes,
  faults,
  copies,
  trace,
  draft,
  receipt,
  key,
  keys,
  form,
  tabs,
  login,
  screen,
  start,
];

/** Joins modules into one script. Requires: no two modules declare the same name at their top level. */
function joinModules(modules: readonly string[]): string {
  const texts = modules.map((text) => text.replaceAll(/^import [^;]*;\n/gm, "").replaceAll(/^export /gm, ""));
  return `"use strict";\n${texts.join("\n")}`;
}

/** The HTTP response that contains the dashboard page. The page of a private local cluster has other advice for the login. */
export function dashboardPage({ isPrivate }: { readonly isPrivate: boolean }): HttpResponse {
  return htmlResponse({
    title: "quartet",
    style: pictures + look + style,
    script: joinModules(MODULES),
    body: `<div id="root"${isPrivate ? " data-private" : ""}></div>
<noscript>This page needs JavaScript. <code>quartet client status</code> shows the same status.</noscript>`,
  });
}
