/** `/v1/keyspaces/{keyspace}/keys`: lists the keys of a keyspace, one page at a time. @module */
import { fail, type Result } from "../../base/failure.ts";
import type { Request } from "../../protocol/request.ts";
import { wrongField } from "../../protocol/fields.ts";
import { parseStrictRequest } from "../../transport/codec/strict_request.ts";
import { PAGE_FIELDS, parametersOf } from "../pages/openapi_fields.ts";
import { NO_KEYSPACE, readResponses } from "../pages/openapi_responses.ts";
import { errorResponse, type HttpResponse, jsonResponse } from "../server/exchange.ts";
import { readFields, type RequestFields } from "../server/fields.ts";
import { booleanOf, integerOf, replyResponse } from "./key_request.ts";
import type { Backend, Route } from "./route.ts";

/** The route for the keys of a keyspace. */
export function listingRoutes({ ask }: Backend): Route[] {
  return [{
    method: "GET",
    path: "/v1/keyspaces/{keyspace}/keys",
    described: {
      summary: "List keys in order, one page at a time",
      description:
        "While `more` is true, pass `last` as `after` to get the next page. A page may be short or empty.",
      parameters: parametersOf(...PAGE_FIELDS),
      responses: readResponses("Page", NO_KEYSPACE),
    },
    answer: async (request, { keyspace = "" }): Promise<HttpResponse> => {
      const fields = readFields(request, { fields: PAGE_FIELDS, body: ["json"] });
      if (!fields.ok) return fields.failure;
      const scan = scanRequest(keyspace, fields.value);
      if (!scan.ok) return scan.failure;
      const result = await ask(scan.value);
      return result.ok && result.value.kind === "page"
        ? jsonResponse(200, result.value.page)
        : replyResponse(result);
    },
  }];
}

function scanRequest(keyspace: string, fields: RequestFields): Result<Request, HttpResponse> {
  const { values = false, limit, ...rest } = Object.fromEntries(fields);
  const hasValues = booleanOf(values);
  if (typeof hasValues !== "boolean") return fail(errorResponse(wrongField("values", values, "true, false")));
  const parsed = parseStrictRequest({
    op: "scan",
    keyspace,
    ...rest,
    limit: integerOf(limit),
    keys_only: !hasValues,
  });
  return parsed.ok ? parsed : fail(errorResponse(parsed.failure));
}
