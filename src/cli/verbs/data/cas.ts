/** `cas`: compare-and-set in a strong keyspace. @module */
import { wordCountError } from "../../text/arguments.ts";
import { defineVerb, type FlagRules, OTHER_WORDS } from "../../text/syntax.ts";
import type { Action, Verb } from "../../text/verb.ts";
import { KEY_FLAGS, optionsOf, parseVersion, perform, valueOf } from "./keys.ts";
import { TTL_FLAG, ttlFlag } from "./ttl.ts";

const CAS_FLAGS = {
  ...KEY_FLAGS,
  ...TTL_FLAG,
  absent: { help: "instead of EXPECTED: only if the key does not exist" },
  version: {
    value: "STAMP",
    help: "instead of EXPECTED: only if the key has this version",
    parse: parseVersion,
    excludes: "absent",
  },
} satisfies FlagRules;

/** `cas KEY EXPECTED NEW` */
export const CAS: Verb = defineVerb({
  name: "cas",
  words: "KEY [EXPECTED] NEW",
  summary: "stores NEW only if the key holds EXPECTED (strong keyspaces)",
  details:
    `Compares and sets the value in one atomic step. If the key does not hold EXPECTED, nothing is written, the current value is
shown, and the exit code is 3. Instead of a value, --version STAMP expects a version, as receipts show it, and --absent
expects that the key does not exist.

A NEW of - is read from stdin, as with put. EXPECTED is never read from stdin.

Needs a keyspace with mode = "strong". After a timeout (exit code 6) the write may have happened, and may still happen,
even if a get misses it. With --version you can run the same command again: at most one attempt writes. Exit code 3 then
leaves the outcome unknown, because the first attempt may be what has changed the key.

EXAMPLES
  quartet client cas account 100 90 --keyspace ledger
  quartet client cas account 100 --absent --keyspace ledger
  quartet client cas account 80 --version 3611882619131904 --keyspace ledger`,
  operands: { words: OTHER_WORDS },
  flags: CAS_FLAGS,
  isWrite: true,
  prepare({ words }, flags): Action {
    const { absent, version } = flags;
    const byVersion = version === undefined ? undefined : { version };
    const expect = absent ? { absent } : byVersion;
    const [key, ...values] = words;
    const value = values.at(-1);
    if (key === undefined || value === undefined || values.length !== (expect === undefined ? 2 : 1)) {
      const allowed = expect === undefined
        ? "KEY EXPECTED NEW, or KEY NEW with --absent or --version STAMP"
        : "KEY NEW with --absent or --version";
      throw wordCountError({ name: "cas", words: allowed }, words);
    }
    const options = { ...optionsOf(flags), ...ttlFlag(flags) };
    return async (call) => {
      const text = await valueOf(call, value, "cas …");
      return perform(call, {
        op: "put",
        key,
        value: text,
        expect: expect ?? { value: values[0]! },
        ...options,
      });
    };
  },
});
