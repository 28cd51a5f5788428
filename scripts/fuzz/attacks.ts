/**
 * The table of attacks: each attacker's way of connecting, its messages, and the answers that are wrong.
 *
 * A peer that knows the secret is trusted: such a peer could overwrite the values of the well-behaved
 * clients, or advance the clocks until all puts fail. The attacks do neither.
 * @module
 */
import type { Random } from "../../src/base/random.ts";
import type { ClusterConfig } from "../../src/config/cluster.ts";
import { lineBytesMin } from "../../src/protocol/limits.ts";
import type { ServerHello } from "../../src/transport/hello.ts";
import { faultObjection, faultThatIs } from "./faults.ts";
import { draw, drawText, list, oneOf, type Pattern, repeat, text } from "./pattern.ts";
import { LARGE_BYTE_KEY, MESSAGE, REQUEST, VALUE_BYTES_MAX } from "./wire.ts";
import { helloAs, wrongHello } from "./hellos.ts";
import { costly, drawHttp, GUARDED, halfBody, HEALTH, largeGet, OPEN, proofOf, SMUGGLED } from "./http.ts";
import { drawBytes, HOSTILE_TEXT, mutateBytes, mutateJson } from "./mutation.ts";

/** The context in which one connection of an attack runs. */
export interface Scene {
  readonly random: Random;
  readonly config: ClusterConfig;
  /** The replica's hello. Requires: the attack has read it. */
  readonly server: ServerHello;
  /** The last valid hello that was sent on another connection, to any replica; empty if there is none yet. */
  readonly usedHello: string;
}

/** Text or bytes to send, or a number of milliseconds to wait. */
type Step = string | Uint8Array | number;
type Steps = (scene: Scene) => Iterable<Step>;
type Content<Kind = string | Uint8Array> = (scene: Scene) => Kind;

/** One kind of attack. */
export interface Attack {
  /** The relative frequency of the attack. */
  readonly weight: number;
  /**
   * How the attacker connects. A client or peer knows the secret, if there is one. A `guest` reads the hello
   * of the replica and answers with a hello from `steps`. A `stranger` sends without waiting for the hello.
   * With `http`, the attacker connects over HTTP.
   */
  readonly as: "client" | "peer" | "guest" | "stranger" | "http";
  /** The steps of each connection. */
  readonly steps: Steps;
  /**
   * Checks one response line. Returns a description of the problem, or undefined if the line is acceptable.
   */
  readonly check?: (line: string, scene: Scene) => string | undefined;
  /** The number of connections that the attack opens at the same time; default: 1. */
  readonly connections?: number;
  /**
   * If set, the connections do not read responses while running their steps. Otherwise most connections read
   * responses. With a `check`, an attack without this flag reads responses on every connection.
   */
  readonly neverReads?: boolean;
  /** If set, the steps are sent without TLS. Otherwise nine connections of ten use it, where the cluster has it. */
  readonly staysPlain?: boolean;
  /** If set, each connection is reset as soon as it is open, and has no steps. */
  readonly resetsAtOnce?: boolean;
}

/** Sends `content` 1 to `max` times, and then waits for up to `stayMs`. */
const say = (max: number, content: Content, stayMs = 300): Steps =>
  function* (scene): Iterable<Step> {
    for (let count = scene.random.between(1, max); count > 0; count--) {
      yield content(scene);
      if (scene.random.chance(100)) yield scene.random.between(1, 200);
    }
    yield scene.random.between(1, stayMs);
  };

/** Sends at most 300 characters of `content`, byte by byte. */
const saySlowly = (content: Content<string>): Steps =>
  function* (scene): Iterable<Step> {
    for (const byte of new TextEncoder().encode(content(scene).slice(0, 300))) {
      yield* [Uint8Array.of(byte), scene.random.between(0, 40)];
    }
  };

/** Sends `begin`, usually an incomplete request, waits for up to 15 s, and sometimes sends `end`. */
const sayHalf = (begin: Content, end = ""): Steps =>
  function* (scene): Iterable<Step> {
    yield* [begin(scene), scene.random.between(500, 15_000)];
    if (scene.random.chance(300)) yield end;
  };

const drawn = (pattern: Pattern): Content<string> => ({ random }) => drawText(random, pattern);
const line = (pattern: Pattern): Content<string> => drawn(text(pattern, "\n"));
const changed = (pattern: Pattern): Content<string> => ({ random }) =>
  `${mutateJson(random, draw(random, pattern))}\n`;
const damaged = (content: Content<string>): Content => (scene) => mutateBytes(scene.random, content(scene));
const either = <Kind>(...contents: Content<Kind>[]): Content<Kind> => (scene) =>
  scene.random.pick(contents)(scene);
/** Prepends the line `first` to a valid request. */
const enter = (first: Content<string>): Content<string> => (scene) => first(scene) + request(scene);

const request = line(REQUEST);
const messages = line(list(0, 8, MESSAGE));
const batch = oneOf([], list(1, 1, REQUEST), list(50, 50, REQUEST), list(200, 200, REQUEST));
const hostile = line(HOSTILE_TEXT);
const wrongLine = either(hostile, changed(REQUEST));
const junk: Content = ({ random }) => drawBytes(random, 4000);
/** The beginning of a TLS handshake whose first record never arrives whole, or is garbage. */
const halfHandshake: Content = ({ random }) =>
  Uint8Array.of(0x16, 3, 1, random.between(0, 0x3f), 0xff, ...drawBytes(random, 2000));
const halfPut = drawn(text('{"id":1,"op":"put","key":1,"value":"', oneOf("h", repeat("h", 60_000))));
const largeGets = line({ id: 1, op: "get", key: LARGE_BYTE_KEY, level: oneOf("ONE", "QUORUM") });
const largePut = { id: 1, op: "put", key: LARGE_BYTE_KEY, value: repeat("L", VALUE_BYTES_MAX), level: "ONE" };
const http: Content<string> = ({ random, config }) => {
  const proof = proofOf(random.chance(800) ? config.secret : "guessed");
  return drawHttp(random, random.pick([OPEN, GUARDED, GUARDED, GUARDED]), proof);
};
const unproved: Content = ({ random }) => drawHttp(random, GUARDED, random.pick(["", proofOf("guessed")]));
const proved = (pattern: (proof: string) => Pattern): Content<string> => ({ random, config }) =>
  drawText(random, pattern(proofOf(config.secret)));

function damagedMessages(scene: Scene): string | Uint8Array {
  const bytes = mutateBytes(scene.random, messages(scene));
  // Why: a changed digit may produce a timestamp in the far future, after which all puts could fail.
  return /[4-9]\d{15}/.test(new TextDecoder().decode(bytes)) ? "[]\n" : bytes;
}

const fault = line(oneOf(faultThatIs("correct"), faultThatIs("wrong")));
const anyChangedFault = either(changed(faultThatIs("changed")), damaged(line(faultThatIs("changed"))));
/**
 * Mutated fault injection requests. If fault injection is enabled, the requests are sent unchanged. Why: a
 * changed digit may request a fault that lasts for minutes.
 */
const changedFault: Content = (scene) => (scene.config.faults ? fault : anyChangedFault)(scene);

const validHello = (scene: Scene): string => helloAs(scene.random.pick(["client", "peer"]), scene);
const changedHello = (scene: Scene): string => `${mutateJson(scene.random, JSON.parse(validHello(scene)))}\n`;
const damagedHello = damaged(enter(validHello));
const replayed = ({ usedHello }: Scene): string => usedHello;
const reflected = ({ usedHello, server }: Scene): string =>
  usedHello.replace(/"nonce":"\w+"/, `"nonce":"${server.nonce}"`);

/** If the cluster has a secret, a replica must reject attackers that do not know it. */
const mustRefuse: Attack["check"] = (line, { config }) =>
  config.secret !== undefined && /"welcome"|"ok":true|HTTP\/1\.1 20\d .*\r$/.test(line)
    ? "an attacker without the secret was accepted"
    : undefined;
const mustBeLast: Attack["check"] = (line) =>
  / 200 OK\r$/.test(line) ? "a smuggled HTTP request was answered" : undefined;
const checkFault: Attack["check"] = (line, { config }) => faultObjection(line, config);

/** All attacks, by name, in a fixed order. Why: the attacks that a seed draws depend on the order. */
export const ATTACKS: Readonly<Record<string, Attack>> = {
  valid_requests: { weight: 10, as: "client", steps: say(20, request) },
  mutated_values: { weight: 20, as: "client", steps: say(20, changed(REQUEST)) },
  mutated_bytes: { weight: 15, as: "client", steps: say(20, damaged(request)) },
  hostile_text: { weight: 8, as: "client", steps: say(20, hostile) },
  batches: { weight: 4, as: "client", steps: say(1, either(line(batch), changed(batch)), 1000) },
  half_lines: { weight: 4, as: "client", steps: sayHalf(halfPut, '"}\n') },
  slow_pieces: { weight: 4, as: "client", steps: saySlowly(request) },
  slow_reader: { weight: 2, as: "client", steps: say(12, largeGets, 8000), neverReads: true },
  large_puts: { weight: 1, as: "client", steps: say(1, line(largePut)) },
  // The replica must not wait for the end of a line that exceeds the length limit.
  long_line: { weight: 1, as: "client", steps: say(1, () => "l".repeat(lineBytesMin(VALUE_BYTES_MAX) + 1)) },
  faults: { weight: 8, as: "client", steps: say(20, fault, 1000), check: checkFault },
  mutated_faults: { weight: 4, as: "client", steps: say(20, changedFault, 500), check: checkFault },

  junk: { weight: 8, as: "stranger", steps: say(1, junk), check: mustRefuse },
  first_line: { weight: 8, as: "stranger", steps: say(1, enter(wrongLine)), check: mustRefuse },
  half_first_line: { weight: 2, as: "stranger", steps: sayHalf(halfPut, '"}\n') },
  idle: { weight: 4, as: "stranger", steps: sayHalf(() => ""), connections: 10 },
  storm: { weight: 6, as: "stranger", steps: () => ["x"], connections: 40 },
  early_reset: { weight: 6, as: "stranger", steps: () => [], connections: 20, resetsAtOnce: true },
  half_handshake: {
    weight: 3,
    as: "stranger",
    steps: sayHalf(halfHandshake),
    connections: 10,
    staysPlain: true,
  },

  replayed_proof: { weight: 4, as: "guest", steps: say(1, enter(replayed)), check: mustRefuse },
  reflected_proof: { weight: 4, as: "guest", steps: say(1, enter(reflected)), check: mustRefuse },
  wrong_hello: { weight: 6, as: "guest", steps: say(1, enter(wrongHello)), check: mustRefuse },
  mutated_hello: { weight: 6, as: "guest", steps: say(1, either(damagedHello, enter(changedHello))) },

  peer_valid: { weight: 6, as: "peer", steps: say(40, messages) },
  peer_mutated_values: { weight: 10, as: "peer", steps: say(40, changed([MESSAGE])) },
  peer_mutated_bytes: { weight: 6, as: "peer", steps: say(40, damagedMessages) },
  peer_hostile_text: { weight: 3, as: "peer", steps: say(40, hostile) },
  peer_half_line: { weight: 2, as: "peer", steps: sayHalf(() => '[{"type":"write","round":1,"key":') },

  http_valid: { weight: 8, as: "http", steps: say(20, http) },
  http_mutated: { weight: 15, as: "http", steps: say(10, damaged(http)) },
  http_smuggled: { weight: 8, as: "http", steps: say(1, drawn(SMUGGLED)), check: mustBeLast },
  http_junk: { weight: 4, as: "http", steps: say(1, either(junk, line(text(HOSTILE_TEXT, "\r\n\r")))) },
  http_costly: { weight: 3, as: "http", steps: say(1, proved(costly)) },
  http_unproven: { weight: 4, as: "http", steps: say(1, unproved), check: mustRefuse },
  http_slow_request: { weight: 4, as: "http", steps: saySlowly(http) },
  http_half_body: { weight: 4, as: "http", steps: sayHalf(proved(halfBody)), connections: 4 },
  http_pipeline: { weight: 2, as: "http", steps: say(1, () => HEALTH.repeat(3000), 3000), neverReads: true },
  http_slow_reader: { weight: 2, as: "http", steps: say(30, proved(largeGet), 12_000), neverReads: true },
  http_idle: { weight: 2, as: "http", steps: sayHalf(drawn(oneOf("", HEALTH))), connections: 20 },
  http_storm: { weight: 6, as: "http", steps: () => ["GET / HT"], connections: 40 },
  http_early_reset: { weight: 6, as: "http", steps: () => [], connections: 20, resetsAtOnce: true },
  http_half_handshake: {
    weight: 3,
    as: "http",
    steps: sayHalf(halfHandshake),
    connections: 10,
    staysPlain: true,
  },
};
