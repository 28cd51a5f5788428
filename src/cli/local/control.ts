/** The control port of the supervisor: HTTP on loopback, protected by a token. @module */
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { join } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { reasonOf } from "../../host/disk_error.ts";
import { makeSecretFolder, randomName } from "../../host/private_files.ts";
import { equalsInConstantTime } from "../../transport/handshake.ts";

const HOST = "127.0.0.1";

/** The supervisor's reply: text for the user, and whether the whole request succeeded. */
export interface ControlReply {
  readonly ok: boolean;
  readonly text: string;
}

/** What `cluster.json` says about the token: the token itself, or the file that has it. */
export interface TokenPlace {
  readonly token?: string;
  readonly tokenFile?: string;
}

/** Keeps the token out of the project, unless the cluster is a test's. Throws an error with a message for the user. */
export function storeToken(token: string, { isOfTest }: { readonly isOfTest: boolean }): TokenPlace {
  if (isOfTest) return { token };
  const tokenFile = join(makeSecretFolder("tokens", { isOfTest }), randomName());
  Deno.writeTextFileSync(tokenFile, token, { mode: 0o600 });
  return { tokenFile };
}

export function removeToken(place: TokenPlace): void {
  const path = tokenFileOf(place);
  if (path !== undefined) attempt(() => Deno.removeSync(path));
}

/** Accepts only a name that `storeToken` draws, because `cluster.json` may have come with a foreign project. */
function tokenFileOf({ tokenFile = "" }: TokenPlace): string | undefined {
  return /[\\/]tokens[\\/][0-9a-f]{16}$/.test(tokenFile) ? tokenFile : undefined;
}

function readToken(place: TokenPlace & { readonly supervisor?: { readonly pid: number } }): string {
  const path = tokenFileOf(place);
  try {
    return path === undefined ? place.token ?? "" : Deno.readTextFileSync(path);
  } catch (cause) {
    throw new Error(
      `the supervisor's token ${path} cannot be read: ${reasonOf(cause)}; ` +
        `to stop the cluster, end process ${place.supervisor?.pid}`,
    );
  }
}

/** Listens on a free port, and passes the verb of each request that carries the token to `answer`. */
export function serveControl(
  token: string,
  answer: (verb: string, ids: readonly string[]) => Promise<ControlReply>,
): Deno.HttpServer<Deno.NetAddr> {
  return Deno.serve({ hostname: HOST, port: 0, onListen: () => {} }, async (request) => {
    if (!equalsInConstantTime(request.headers.get("authorization") ?? "", token)) {
      return new Response("wrong token: the supervisor accepts only the token that cluster.json names", {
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
  state: TokenPlace & { readonly controlPort: number },
  ...words: readonly string[]
): Promise<string> {
  const token = readToken(state);
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  // Avoid `fetch`. Why: the request would use a proxy that is set in HTTP_PROXY.
  const options = { host: HOST, port: state.controlPort, method: "POST", headers: { authorization: token } };
  request(options, resolve).on("error", reject).end(words.join(" "));
  const response = await promise;
  const answer = await text(response);
  if (response.statusCode !== 200) throw new Error(answer);
  return answer;
}
