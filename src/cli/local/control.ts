/** The control port of the supervisor: HTTP on loopback, protected by a token. @module */
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { equalsInConstantTime } from "../../transport/handshake.ts";

const HOST = "127.0.0.1";

/** The supervisor's reply: text for the user, and whether the whole request succeeded. */
export interface ControlReply {
  readonly ok: boolean;
  readonly text: string;
}

/** Listens on a free port, and passes the verb of each request that carries the token to `answer`. */
export function serveControl(
  token: string,
  answer: (verb: string, ids: readonly string[]) => Promise<ControlReply>,
): Deno.HttpServer<Deno.NetAddr> {
  return Deno.serve({ hostname: HOST, port: 0, onListen: () => {} }, async (request) => {
    if (!equalsInConstantTime(request.headers.get("authorization") ?? "", token)) {
      return new Response("wrong token: the supervisor accepts only the token in cluster.json", {
        status: 401,
      });
    }
    const [verb, ...ids] = (await request.text()).split(" ");
    const { ok, text } = await answer(verb!, ids);
    return new Response(text, { status: ok ? 200 : 409 });
  });
}

/** Sends a verb to a supervisor, and resolves to its answer. Rejects if any part of the request failed. */
export async function askSupervisor(
  { controlPort, token }: { readonly controlPort: number; readonly token: string },
  ...words: readonly string[]
): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  // Avoid `fetch`. Why: the request would use a proxy that is set in HTTP_PROXY.
  const options = { host: HOST, port: controlPort, method: "POST", headers: { authorization: token } };
  request(options, resolve).on("error", reject).end(words.join(" "));
  const response = await promise;
  const answer = await text(response);
  if (response.statusCode !== 200) throw new Error(answer);
  return answer;
}
