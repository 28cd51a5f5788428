/** `/openapi.json` and `/docs`: the description of the API for programs and for people. @module */
import { DOCS_PAGE } from "../pages/docs.ts";
import { describeApi } from "../pages/openapi.ts";
import { textResponse } from "../pages/openapi_responses.ts";
import { jsonResponse } from "../server/exchange.ts";
import type { Route } from "./route.ts";

/**
 * The routes that describe `routes` and themselves. No secret is needed: the responses contain no stored
 * data, and a browser cannot send a secret when opening a page.
 */
export function docsRoutes(
  routes: readonly Route[],
  { hasSecret }: { readonly hasSecret: boolean },
): Route[] {
  const docs: Route[] = [
    {
      method: "GET",
      path: "/openapi.json",
      isOpen: true,
      described: {
        summary: "Get this description as OpenAPI 3.1",
        responses: {
          200: {
            description: "the document",
            content: { "application/json": { schema: { type: "object" } } },
          },
        },
      },
      answer: () => document,
    },
    {
      method: "GET",
      path: "/docs",
      isOpen: true,
      described: {
        summary: "Show this description as a web page",
        responses: textResponse("the page", "text/html"),
      },
      answer: () => DOCS_PAGE,
    },
  ];
  const document = jsonResponse(200, describeApi([...routes, ...docs], { hasSecret }));
  return docs;
}
