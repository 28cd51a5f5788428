/** `/manual`: the manual for users, as web pages for browsers and as text for other clients. @module */
import { manualText, manualTopics } from "../../manual/manual.ts";
import type { ManualSite } from "../manual/site.ts";
import { nextTurn } from "../pages/sliced_jobs.ts";
import { responsesOf, textResponse } from "../pages/openapi_responses.ts";
import { type HttpRequest, type HttpResponse, malformed } from "../server/exchange.ts";
import type { Backend, Route } from "./route.ts";

/** The routes of the manual. No secret is needed: the manual is the same for every cluster. */
export function manualRoutes({ loadHelp }: Backend): Route[] {
  const responses = textResponse(
    "HTML if `Accept` includes `text/html`, else text",
    "text/plain",
    "text/html",
  );
  return [
    {
      method: "GET",
      path: "/manual",
      isOpen: true,
      described: {
        summary: "List the topics of the manual",
        description: "A browser can search the manual with `?q=WORDS`.",
        responses,
      },
      answer: async (request) => {
        if (isBrowser(request)) return varying(await (await siteWith(loadHelp)).front(request.query));
        return plain(manualTopics().map(({ name, title }) => `/manual/${name}  ${title}\n`).join(""));
      },
    },
    {
      method: "GET",
      path: "/manual/{topic}",
      isOpen: true,
      described: {
        summary: "Read a topic of the manual, in Markdown or HTML",
        description: "The help of a command is a topic too, such as `quartet-client-get`.",
        responses: {
          ...responses,
          ...responsesOf({ 404: "Error" }, { 404: "the manual has no such topic" }),
        },
      },
      answer: async (request, { topic = "" }) => {
        if (isBrowser(request)) {
          const page = await (await siteWith(loadHelp)).page(topic);
          return page === undefined ? noTopic(topic) : varying(page);
        }
        const text = manualText(topic) ?? (await siteWith(loadHelp)).help(topic);
        return text === undefined ? noTopic(topic) : plain(text);
      },
    },
  ];
}

/** The loaded sites. They are cached here because the routes are rebuilt for each configuration and each token. */
const sites = new Map<Backend["loadHelp"], Promise<ManualSite>>();

function siteWith(loadHelp: Backend["loadHelp"]): Promise<ManualSite> {
  if (!sites.has(loadHelp)) sites.set(loadHelp, loadSite(loadHelp));
  return sites.get(loadHelp)!;
}

/** Loads the site and its libraries in steps, and yields in between, because each import blocks the event loop. */
async function loadSite(loadHelp: Backend["loadHelp"]): Promise<ManualSite> {
  await import("../pages/markdown.ts");
  await nextTurn();
  const { ManualSite } = await import("../manual/site.ts");
  await nextTurn();
  return new ManualSite(await loadHelp?.(nextTurn) ?? []);
}

function isBrowser({ headers }: HttpRequest): boolean {
  return headers.get("accept")?.includes("text/html") ?? false;
}

function plain(text: string): HttpResponse {
  return varying({ status: 200, type: "text/plain; charset=utf-8", body: text });
}

function varying(response: HttpResponse): HttpResponse {
  return { ...response, headers: { ...response.headers, Vary: "Accept" } };
}

function noTopic(topic: string): HttpResponse {
  const name = JSON.stringify(topic.slice(0, 80));
  return malformed(`the manual has no topic ${name}; /manual lists all topics`, 404);
}
