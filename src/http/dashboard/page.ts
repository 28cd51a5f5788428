/**
 * The dashboard as one page without external resources. Its script consists of the modules in `page/`.
 * The texts about the cluster come from the replica (`cluster_view.ts`).
 * @module
 */
import type { HttpResponse } from "../server/exchange.ts";
import { htmlResponse } from "../pages/html.ts";
import draw from "../../view/pictures/draw.js" with { type: "text" };
import pictures from "../../view/pictures/pictures.css" with { type: "text" };
import cluster from "./page/cluster.js" with { type: "text" };
import elements from "./page/elements.js" with { type: "text" };
import faults from "./page/faults.js" with { type: "text" };
import key from "./page/key.js" with { type: "text" };
import style from "./page/page.css" with { type: "text" };
import body from "./page/page.html" with { type: "text" };
import keys from "./page/keys.js" with { type: "text" };
import mechanisms from "./page/mechanisms.js" with { type: "text" };
import requests from "./page/requests.js" with { type: "text" };
import start from "./page/start.js" with { type: "text" };

/** The modules of the script. Each module comes after its imports. */
const MODULES: readonly string[] = [draw, elements, requests, faults, cluster, key, keys, mechanisms, start];

/** Joins modules into one script. Requires: no two modules declare the same name at their top level. */
function joinModules(modules: readonly string[]): string {
  const texts = modules.map((text) => text.replaceAll(/^import [^;]*;\n/gm, "").replaceAll(/^export /gm, ""));
  return `"use strict";\n${texts.join("\n")}`;
}

/** The HTTP response that contains the dashboard page. */
export const DASHBOARD_PAGE: HttpResponse = htmlResponse({
  title: "quartet",
  style: pictures + style,
  script: joinModules(MODULES),
  body,
});
