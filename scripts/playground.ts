/** `deno task playground`: makes the playground, one web page with the simulator in it. @module */
import { gzipSync } from "node:zlib";
import { join } from "@std/path";
import licence from "../LICENSE" with { type: "text" };
import { htmlResponse, type Page } from "../src/http/pages/html.ts";
import { MARKDOWN_STYLE, markdownToHtml } from "../src/http/pages/markdown.ts";
import { builtPlaygroundUrl } from "../src/http/routes/playground.ts";
import { manualPage } from "../src/manual/manual.ts";
import { CHALLENGES } from "../src/playground/challenges.ts";
import { runBundler } from "./compile/bundler.ts";
import { print } from "./print.ts";
import { ROOT } from "./repository.ts";
import { answerWords } from "./task.ts";

const HELP = "Makes dist/playground.html. It opens from disk or from any web server, and needs no network.";

let made: Promise<Page> | undefined;

/** Writes `playground.html` into a directory, and returns its path. Throws `CompileError`. */
export async function writePlayground(directory: string): Promise<string> {
  const path = join(directory, "playground.html");
  await Deno.mkdir(directory, { recursive: true });
  await Deno.writeTextFile(path, htmlResponse(await (made ??= makePage())).body);
  return path;
}

/** The page as a bundle of the program carries it. Throws `CompileError`. */
export async function packPlayground(): Promise<string> {
  return gzipSync(JSON.stringify(await (made ??= makePage())), { level: 9 }).toString("base64");
}

async function makePage(): Promise<Page> {
  const styles = ["view/pictures/pictures.css", "view/pictures/page.css", "playground/browser/page.css"];
  const pages = [...new Set(Object.values(CHALLENGES).map(({ manual: [page] }) => page))].map((page) =>
    `<template id="manual_${page}">${markdownToHtml(manualPage(page)!)}</template>`
  );
  return {
    title: "quartet playground",
    style: MARKDOWN_STYLE + styles.map((path) => Deno.readTextFileSync(join(ROOT, "src", path))).join(""),
    script: (await bundled()).replaceAll(/<(?=\/script|!--)/gi, "\\x3c"),
    body: `<!--\n${licence}-->
<div id="root">The cluster is starting. It needs JavaScript.</div>
<dialog aria-label="Manual"><form method="dialog"><button>Close</button></form><article></article></dialog>${
  pages.join("")
}`,
  };
}

/** Bundles a module with the browser's replacements for Node's modules. Throws `CompileError`. */
export async function bundleForBrowser(entry: string, output: string): Promise<void> {
  const flags = [
    // The page has only our own licence, so it must contain no package.
    "--no-npm",
    "--no-config",
    "--import-map",
    "imports.json",
    "--platform",
    "browser",
    "--format",
    "iife",
    "--minify",
  ];
  await runBundler([...flags, "--output", output, entry], join(ROOT, "src/playground/browser"));
}

async function bundled(): Promise<string> {
  const output = await Deno.makeTempFile({ prefix: "quartet-", suffix: ".js" });
  try {
    await bundleForBrowser("start.js", output);
    return await Deno.readTextFile(output);
  } finally {
    await Deno.remove(output);
  }
}

if (import.meta.main) {
  const answered = answerWords(Deno.args, HELP);
  if (answered !== undefined) Deno.exit(answered);
  const path = await writePlayground(join(ROOT, "dist"));
  await Deno.writeTextFile(builtPlaygroundUrl(), await packPlayground());
  print(`made ${path}; open it in a browser, or at /playground of a replica that runs from these sources`);
}
