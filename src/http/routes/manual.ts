/** `/manual`: the manual for users, as web pages for browsers and as text for other clients. @module */
import { manualPage, manualSections, manualTopics } from "../../manual/manual.ts";
import { htmlResponse } from "../pages/html.ts";
import { MARKDOWN_STYLE, markdownToHtml } from "../pages/markdown.ts";
import { responsesOf, textResponse } from "../pages/openapi_responses.ts";
import { type HttpRequest, type HttpResponse, malformed } from "../server/exchange.ts";
import type { Route } from "./route.ts";

/** The routes of the manual. No secret is needed: the manual is the same for every cluster. */
export function manualRoutes(): Route[] {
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
      described: { summary: "List the topics of the manual", responses },
      answer: (request) => {
        const topics = manualTopics();
        const sections = manualSections().map(([section, own]) =>
          `## ${section}\n\n${own.map(({ name, title }) => `- [${name}](${name}.md): ${title}\n`).join("")}`
        );
        return pageFor(request, {
          title: "quartet: the manual",
          text: topics.map(({ name, title }) => `/manual/${name}  ${title}\n`).join(""),
          html: `<h1>The manual</h1>\n${
            markdownToHtml(sections.join("\n"), hrefOf)
          }\n<p><a href="/docs">The HTTP API</a></p>`,
        });
      },
    },
    {
      method: "GET",
      path: "/manual/{topic}",
      isOpen: true,
      described: {
        summary: "Read a topic of the manual, in Markdown or HTML",
        responses: {
          ...responses,
          ...responsesOf({ 404: "Error" }, { 404: "the manual has no such topic" }),
        },
      },
      answer: (request, { topic = "" }) => {
        const text = manualPage(topic);
        if (text === undefined) {
          return malformed(
            `the manual has no topic ${JSON.stringify(topic.slice(0, 80))}; /manual lists all topics`,
            404,
          );
        }
        const html = markdownToHtml(text, hrefOf);
        return pageFor(request, {
          title: `quartet: ${topic}`,
          text,
          html: `<p><a href="/manual">The manual</a></p>\n${html}`,
        });
      },
    },
  ];
}

/** The URL for a link to another topic, such as `tour.md`; undefined for any other link. */
function hrefOf(target: string): string | undefined {
  const [page = "", section] = target.split("#");
  if (page === "") return target;
  if (manualPage(page) === undefined) return undefined;
  return `/manual/${page.replace(/\.md$/, "")}${section === undefined ? "" : `#${section}`}`;
}

function pageFor(
  { headers }: HttpRequest,
  { title, text, html }: { readonly title: string; readonly text: string; readonly html: string },
): HttpResponse {
  const isBrowser = headers.get("accept")?.includes("text/html") ?? false;
  const response = isBrowser
    ? htmlResponse({ title, body: html, style: MARKDOWN_STYLE })
    : { status: 200, type: "text/plain; charset=utf-8", body: text };
  return { ...response, headers: { ...response.headers, Vary: "Accept" } };
}
