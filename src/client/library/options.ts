/** Checks the options of calls, which programs without type checks may get wrong. @module */
import { nearestOf } from "../../base/nearest.ts";
import { show } from "../../protocol/fields.ts";

/** The options of all calls. Each call accepts them all, so that a program can use one object for several calls. */
const KNOWN: ReadonlySet<string> = new Set([
  ...["timeout_ms", "signal", "level", "context", "ttl", "ttl_ms"],
  ...[
    "prefix",
    "after",
    "before",
    "separator",
    "limit",
    "key",
    "onReset",
    "onProgress",
    "onFailure",
    "renewals",
  ],
  ...["addresses", "config", "secret", "token", "tls", "authority", "keyspace", "discover"],
]);

/** What other libraries call these options. */
const MEANT: Readonly<Record<string, string>> = {
  ex: "ttl",
  px: "ttl_ms",
  expire: "ttl",
  expires: "ttl",
  expiresin: "ttl",
  expiration: "ttl",
  consistency: "level",
  count: "limit",
  end: "before",
  delimiter: "separator",
  abortsignal: "signal",
  host: "addresses",
  hosts: "addresses",
  url: "addresses",
  password: "secret",
  ssl: "tls",
  ca: "authority",
};

/** What is wrong with the options of a call; undefined if nothing is. */
export function optionsProblem(options: unknown): string | undefined {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    return `the options are ${show(options)}, but must be an object, such as { ttl_ms: 60000 }`;
  }
  for (const name of ["renewals", "discover"]) {
    const value = (options as Record<string, unknown>)[name];
    if (value !== undefined && typeof value !== "boolean") {
      return `${name} is ${show(value)}; allowed: true, false`;
    }
  }
  for (const name of Object.keys(options)) {
    if (KNOWN.has(name) || (options as Record<string, unknown>)[name] === undefined) continue;
    const word = name.toLowerCase();
    const meant = Object.hasOwn(MEANT, word) ? MEANT[word] : nearestOf(word, [...KNOWN]);
    const advice = meant === undefined ? `known: ${[...KNOWN].join(", ")}` : `did you mean ${meant}?`;
    return `there is no option ${show(name)}; ${advice}`;
  }
  return undefined;
}
