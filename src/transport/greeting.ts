/** Opens a connection on the dialling side: reads the replica's hello, and switches to TLS if needed. @module */
import { ok, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import { parseJson } from "../protocol/fields.ts";
import type { Line } from "./codec/ndjson.ts";
import type { LineChannel, Socket } from "./connection/line_channel.ts";
import { parseServerHello, type ServerHello } from "./hello.ts";

/** A TLS handshake that has begun. */
export interface Securing {
  readonly socket: Socket;
  /** Resolves with the certificate of the authority that vouches for the replica, as PEM. */
  readonly ended: Promise<Result<string, Failure>>;
}

export interface Greeter {
  /**
   * Wraps a socket in a channel. Called again with the encrypted socket if TLS begins. The new channel then
   * replaces the first one, which must not be closed because both use the same connection.
   */
  channelOver(socket: Socket): LineChannel;
  /** Begins TLS, or returns undefined if the connection stays unencrypted; see `tls/dial.ts`. */
  secure(socket: Socket, hello: ServerHello): Result<Securing | undefined, Failure>;
}

export interface Greeting {
  readonly channel: LineChannel;
  /** The first line, as from `nextLine`. With TLS, it is the hello that the replica has repeated. */
  readonly first: unknown;
  /** The lines that have arrived after the first line. */
  readonly rest: Line[];
  /**
   * The certificate of the authority that vouches for the replica, as PEM. Set only if the connection is encrypted.
   */
  readonly authority?: string;
}

export async function greet(socket: Socket, greeter: Greeter): Promise<Result<Greeting, Failure>> {
  const plain = await greetingOn(greeter.channelOver(socket));
  const hello = parseServerHello(plain.first);
  const securing = hello.ok ? greeter.secure(socket, hello.value) : ok(undefined);
  if (!securing.ok) return securing;
  if (securing.value === undefined) return ok(plain);
  const channel = greeter.channelOver(securing.value.socket);
  const ended = await securing.value.ended;
  return ended.ok ? ok({ ...await greetingOn(channel), authority: ended.value }) : ended;
}

async function greetingOn(channel: LineChannel): Promise<Greeting> {
  const rest: Line[] = [];
  return { channel, first: await nextLine(channel, rest), rest };
}

/**
 * Parses the next line, taken from `lines` or else read from the connection. Returns null if the line is not
 * JSON, and undefined if the input has ended.
 */
export async function nextLine(channel: LineChannel, lines: Line[]): Promise<unknown> {
  while (lines.length === 0) {
    const input = await channel.read();
    lines.push(...input.lines);
    if (input.state !== "open" && lines.length === 0) return undefined;
  }
  const line = lines.shift();
  return typeof line === "string" ? parseJson(line) ?? null : null;
}
