/**
 * Reads which keys a listing, a watch or `deleteRange` selects, from both of its arguments.
 *
 * Programs may pass anything as the second argument, for example the index that `Array.map` passes. Options in it
 * that the call can use are added to those of the first argument. The other options are dropped with a warning. The
 * call is refused only in these cases:
 *
 * - One of the method's own bounds or limits cannot be used, and would have excluded a key.
 * - A listing or a watch gets another keyspace, a separator, or one of the eight names in `isForeignSelector`.
 * - A delete gets a name that no method of quartet has.
 * @module
 */
import { attempt } from "../../base/attempt.ts";
import { fail, type Result } from "../../base/failure.ts";
import { FIRST_CURSOR, parseCursor } from "../../protocol/cursor.ts";
import type { Failure } from "../../protocol/failure.ts";
import { type Fields, isFields, isWireKey, show } from "../../protocol/fields.ts";
import { parseLevel } from "../../protocol/level.ts";
import { boundOutsidePrefix } from "../delete_range.ts";
import type { SendScan } from "../ranges.ts";
import { warnOnceOf } from "../warning.ts";
import { TIMEOUT_MS_MAX } from "./call.ts";
import {
  adviceFor,
  describe,
  isBareValue,
  isKnown,
  isLostInJson,
  type Method,
  PLAIN_OBJECT,
  takes,
  typeNameOf,
  warnOnce,
} from "./options.ts";
import { refuse } from "./quartet_error.ts";
import {
  commonStartOf,
  endsPrefix,
  excludesKeys,
  isAboveAll,
  isBelowAll,
  isBlank,
  isEndless,
  matchesAll,
  numberOf,
  type Scope,
} from "./scope.ts";

const BOUNDS = ["prefix", "after", "before"];
const SELECTING = [...BOUNDS, "key", "separator", "limit", "reverse"];

/** A greater number is taken for a timestamp, and not for an index of an array or a position of a watch. */
const INDEX_MAX = 1e9;

const NOW = /^(now|latest|\$)$/i;

/** A date, a time of day or a duration, as text. */
const TIME = /^\d{4}-\d\d-\d\d|\d:\d\d:\d\d|^-?\d+(ms|[smhd])$/;

/** An option that the call cannot use, and ignores. */
interface Dropped {
  readonly name: string;
  readonly value: unknown;
  readonly advice: string;
}

/** The options of a call that selects keys. */
export class Selection<Options extends object> {
  readonly #method: Method;
  readonly #keyspace: string | undefined;
  readonly #options: Record<string, unknown>;
  /** The names of the options that were added to those of the first argument. */
  readonly #added: string[] = [];
  readonly #dropped: Dropped[] = [];
  /** How many of the dropped options come from the first argument. */
  readonly #droppedOfFirstCount: number;

  /** `first` has passed `checkOptions`, and `others` are the later arguments. Throws `QuartetError`. */
  constructor(method: Method, keyspace: string | undefined, first: Options, others: readonly unknown[]) {
    this.#method = method;
    this.#keyspace = keyspace;
    this.#options = { ...first } as Fields;
    if (method === "deleteRange") this.#readDeleted(first as Fields);
    else this.#readFirst(first as Fields);
    this.#droppedOfFirstCount = this.#dropped.length;
    const [second, collection] = others;
    if (!isIndexOf(collection, second) && second !== first) this.#readSecond(second);
    refuse(this.#problemIn(this.#scope));
    for (const { name, advice } of this.#dropped) warnOnce(method, name, advice);
  }

  get options(): Options {
    return this.#options as Options;
  }

  /**
   * Wraps `send`, so that each page checks the dropped options again. Whether an option would exclude keys can depend
   * on the keyspace's name and type of keys, which only a page reveals.
   */
  guard(send: SendScan): SendScan {
    if (this.#dropped.length === 0) return send;
    return async (scan) => {
      const result = await send(scan);
      if (!result.ok || result.value.kind !== "page") return result;
      const { keyspace, entries } = result.value.page;
      const hasTextKeys = typeof entries[0]?.key === "string";
      const message = this.#problemIn({ ...this.#scope, keyspace, hasTextKeys });
      return message === undefined ? result : fail({ code: "malformed_request", message });
    };
  }

  /**
   * Begins a listing. If the keyspace refuses an option from the second argument that excludes no key, such as a
   * level, this begins again without that option, and warns. Resolves to the options that were used, and to the
   * answer.
   */
  async begin<Value>(
    list: (options: Options) => Promise<Result<Value, Failure>>,
  ): Promise<{ readonly used: Options; readonly answer: Result<Value, Failure> }> {
    const answer = await list(this.options);
    if (answer.ok || answer.failure.code !== "malformed_request") return { used: this.options, answer };
    const without: Record<string, undefined> = {};
    for (const name of ["level", "after", "before", "separator"]) {
      // When trying without the separator, assume that the keyspace has byte keys (0 to 255), because only such a
      // keyspace refuses a separator. A separator excludes no key there.
      const scope = { ...this.#scope, [name]: undefined, hasTextKeys: name !== "separator" };
      if (!this.#added.includes(name) || excludesKeys(name, this.#options[name], scope)) continue;
      without[name] = undefined;
      const used = { ...this.options, ...without };
      const again = await list(used);
      if (!again.ok && again.failure.code === "malformed_request") continue;
      warnOnce(this.#method, `${Object.keys(without).join(", ")} in this keyspace`, answer.failure.message);
      return { used, answer: again };
    }
    return { used: this.options, answer };
  }

  get #scope(): Scope {
    const { key, prefix, after, before, limit = Infinity, reverse } = this.#options as Partial<Scope>;
    const common = { keyspace: this.#keyspace, prefix };
    if (this.#method === "watch") return { ...common, key };
    return { ...common, after, before, ...(this.#method !== "count" && { limit, reverse }) };
  }

  #problemIn(scope: Scope): string | undefined {
    const found = this.#dropped.find(({ name, value }, index) =>
      this.#isRefused(name, value, scope, { isFirst: index < this.#droppedOfFirstCount })
    );
    if (found === undefined) return undefined;
    return `${this.#method} cannot use ${found.name}, and might select other keys without it; ${found.advice}`;
  }

  /** Whether the call is refused because of an option that it cannot use. */
  #isRefused(name: string, given: unknown, scope: Scope, { isFirst = false } = {}): boolean {
    const method = this.#method;
    const value = typeNameOf(given) === "Uint8Array" ? new TextDecoder().decode(given as Uint8Array) : given;
    const isDelete = method === "deleteRange" || method === "deletePrefix";
    if (!isKnown(name)) {
      return !isBlank(value) && (isDelete || isForeignSelector(method, name.toLowerCase(), value, scope));
    }
    // A watch ignores an `after` that looks like a time. Refuse it only if it starts with the watch's prefix, because
    // it is then probably a key that the caller meant as a lower bound.
    if (method === "watch" && name === "after" && !isKeyOfPrefix(value, scope)) return false;
    const isJudged = isDelete || isFirst || takes(method, name) || name === "keyspace" ||
      name === "separator";
    return isJudged && excludesKeys(name, value, scope);
  }

  /** Like `#isRefused`, for a value in the place of the options, such as a RegExp or a function. */
  #isRefusedAlone(value: unknown, scope: Scope): boolean {
    if (isBlank(value) || value === true || matchesAll(value, scope)) return false;
    if (typeof value === "number") {
      // Accept a small number, which may be the index that `Array.from` passes. But refuse it if the call has a numeric
      // `after` and no `before`, and the number is greater than `after`, because it was then probably meant as the
      // upper bound.
      const { after, before } = scope;
      const isBound = typeof after === "number" && before === undefined && value > after;
      return !isEndless(value) && (isBound || value > INDEX_MAX);
    }
    if (typeof value === "string") {
      return parseLevel(value) === undefined && value !== "utf8" && !endsPrefix(value, scope);
    }
    const type = typeNameOf(value);
    if (type === "URL") return !scope.prefix || this.#isRefusedAlone((value as URL).searchParams, scope);
    if (type === "Map" || type === "URLSearchParams") {
      return [...value as Map<unknown, unknown>].some(([name, each]) =>
        this.#isRefused(String(name), each, scope) || String(name).startsWith(commonStartOf(scope))
      );
    }
    return !type.startsWith("Abort");
  }

  #readFirst(first: Fields): void {
    const method = this.#method;
    if (isBareValue(first)) this.#readBare("the first argument", first);
    for (const name of ["key", ...BOUNDS]) {
      const value = this.#options[name];
      const isIgnored = name === "key" && method !== "watch";
      if (value === undefined || !(isIgnored || this.#isMisread(name, value))) continue;
      delete this.#options[name];
      this.#add(name, value);
    }
    for (const [name, value] of inheritedIn(method, first)) this.#add(name, value);
  }

  /**
   * Whether a request would silently drop this value, or turn it into a meaningless bound. Replicas check all other
   * values.
   */
  #isMisread(name: string, value: unknown): boolean {
    // A listing would silently drop NaN. A watch sends NaN as null, which replicas refuse, so it needs no check here.
    if (Number.isNaN(value)) return this.#method !== "watch";
    if (isLostInJson(value) || (name === "prefix" && value === 0)) return true;
    const { prefix } = this.#options;
    if (name !== "after" || !prefix || !isFields(value) || typeof value.toJSON !== "function") return false;
    return this.#method !== "watch" && !String(value.toJSON()).startsWith(String(prefix));
  }

  /**
   * Checks the range of `deleteRange`. This is stricter than for a listing, and refuses even an undefined bound,
   * because a variable that was never set could delete more keys than the program meant.
   */
  #readDeleted(range: Fields): void {
    const bounds = BOUNDS.filter((name) => name in range);
    for (const name of bounds) {
      const value = range[name];
      if ((value ?? "") === "") {
        refuse(`${name} is ${show(value)}; give it a value, or leave it out to delete without this bound`);
      }
      if (name === "prefix" && typeof value !== "string") {
        refuse(`prefix is ${describe(value)}, but must be text`);
      }
      if (!isWireKey(value)) refuse(`${name} is ${describe(value)}, but must be a key`);
      this.#options[name] = value;
    }
    if (range.all === undefined && bounds.length === 0) refuse(RANGE_NEEDED);
    if (range.all !== undefined && bounds.length > 0) {
      refuse(`all and ${bounds[0]} cannot be used together; leave out all to delete a range`);
    }
    if (range.all !== undefined && range.all !== true) refuse(`all is ${show(range.all)}; ${RANGE_NEEDED}`);
    const doubt = boundOutsidePrefix(range);
    if (doubt !== undefined) warnOnceOf("deleteRange: outside the prefix", `deleteRange: ${doubt}`);
  }

  #readSecond(second: unknown): void {
    if (second === undefined || second === null) return;
    if (!isFields(second) || isBareValue(second)) return this.#readBare("the second argument", second);
    for (const [name, value] of [...Object.entries(second), ...inheritedIn(this.#method, second)]) {
      this.#add(name, value);
    }
  }

  #readBare(place: string, value: unknown): void {
    const method = this.#method;
    if (method === "watch" && isCursor(value)) return this.#beginWithState(place, value);
    if (this.#isRefusedAlone(value, this.#scope)) {
      const advice = method === "deleteRange" ? ONE_ARGUMENT : BARE_ADVICE;
      refuse(`${method} cannot select keys by ${describe(value)} as ${place}; ${advice}`);
    }
    warnOnce(method, isFields(value) ? `the ${typeNameOf(value)}` : place, PLAIN_OBJECT);
  }

  #add(name: string, given: unknown): void {
    const isDigits = name === "limit" && typeof given === "string" && /^\d+$/.test(given);
    const value = isDigits ? Number(given) : given;
    if (value === undefined || value === this.#options[name]) return;
    const advice = this.#whyUnusable(name, value);
    if (advice === undefined) {
      this.#options[name] = value;
      this.#added.push(name);
    } else if (this.#method === "watch" && meansCursor(name, value)) this.#beginWithState(name, value);
    else this.#dropped.push({ name, value, advice });
  }

  /**
   * Makes a watch begin with the current state, and warns, because it was given a position that it cannot use.
   * Beginning with the next change instead would skip everything that has happened since that position.
   */
  #beginWithState(name: string, value: unknown): void {
    if (this.#options.after !== undefined) return warnOnce("watch", name, "the call already has an after");
    this.#options.after = FIRST_CURSOR;
    warnOnceOf(
      "watch: no cursor",
      `watch: ${name} is ${
        describe(value)
      }, from which it cannot resume, so it begins with the current values; ` +
        'pass "0" or a cursor, as text without a line end, in { after }',
    );
  }

  #whyUnusable(name: string, value: unknown): string | undefined {
    const method = this.#method;
    if (method === "deleteRange") return ONE_ARGUMENT;
    if (!takes(method, name)) return adviceFor(method, name);
    const rivals = name === "key" || name === "prefix" ? ["key", "prefix"] : [name];
    const rival = rivals.find((each) => this.#options[each] !== undefined);
    if (rival !== undefined) return `the first argument already gives the ${rival}`;
    return isValid(method, name, value, this.#options) ? undefined : `its value cannot be ${describe(value)}`;
  }
}

export const RANGE_NEEDED =
  "deleteRange needs an object with prefix, after or before, or { all: true } to empty the keyspace";
const ONE_ARGUMENT = "deleteRange takes all its options in its first argument";
const BARE_ADVICE = "pass a prefix as text, or a plain object such as { prefix }; await a promise first; " +
  'for a pattern see "Keys by pattern" in `quartet help recipes`';

/**
 * Whether an option is one that selects keys in other stores, and has a value that would exclude some keys. Do not
 * add names here: each new name would refuse programs that use a field of that name for their own purposes.
 */
function isForeignSelector(method: Method, name: string, value: unknown, scope: Scope): boolean {
  if (name === "match" || name === "pattern") {
    const patterns = [value].flat();
    const isNegated = patterns.some((pattern) => typeof pattern === "string" && pattern.startsWith("!"));
    return value !== true && (isNegated || !patterns.some((pattern) => matchesAll(pattern, scope)));
  }
  if (method === "watch" || !continuesPrefix(value, commonStartOf(scope))) return false;
  if (name === "gt" || name === "gte" || name === "start") return !isBelowAll(value, scope);
  if (name === "lt" || name === "lte" || name === "end") {
    return !isAboveAll(value, scope, { isExclusive: name === "lt" });
  }
  return false;
}

function isKeyOfPrefix(value: unknown, { prefix }: Scope): boolean {
  return typeof value === "string" && !NOW.test(value) && !!prefix && value.startsWith(prefix);
}

/** Whether a value is a text that continues the prefix with a letter or a digit. */
function continuesPrefix(value: unknown, prefix: string): boolean {
  return typeof value === "string" && value.startsWith(prefix) &&
    /^[\p{L}\p{N}]/u.test(value.slice(prefix.length));
}

/** The selecting options that an instance has as getters or by inheritance, which a copy of its fields would lack. */
function inheritedIn(method: Method, options: Fields): [string, unknown][] {
  const own = Object.keys(options);
  return SELECTING.filter((name) => !own.includes(name) && (name !== "key" || method === "watch"))
    .map((name): [string, unknown] => [name, options[name]])
    .filter(([, value]) => !isBlank(value) && typeof value !== "function");
}

/** Whether two arguments are an index or a key and its collection, as `forEach` and `map` pass them to a callback. */
function isIndexOf(collection: unknown, index: unknown): boolean {
  if (typeof collection !== "object" || collection === null || isFields(index)) return false;
  // Guard the call of `has`: the collection may lack that method, and the `has` of `Headers` throws for some names.
  const hasKey = attempt(() => (collection as Map<unknown, unknown>).has(index));
  return hasKey ?? Object.hasOwn(collection, String(index));
}

function isCursor(value: unknown): boolean {
  return value === FIRST_CURSOR || (typeof value === "string" && parseCursor(value) !== undefined);
}

/** Whether the program probably meant a watch to resume from this option, which the watch cannot use. */
function meansCursor(name: string, value: unknown): boolean {
  // Test for a cursor with a trailing newline first. A cursor can look like a huge number, such as
  // `7.1234567890123e45`, which `meansNow` would take for a timestamp.
  if (name === "after") return (typeof value === "string" && isCursor(value.trim())) || !meansNow(value);
  return isCursor(value) && (name === "cursor" || value !== FIRST_CURSOR);
}

/**
 * Whether this value, given instead of a cursor, probably means "begin with the next change", as it does in other
 * stores.
 */
function meansNow(position: unknown): boolean {
  const number = numberOf(position);
  const isText = typeof position === "string" && (NOW.test(position) || TIME.test(position));
  return isBlank(position) || isText || number < 0 || number > INDEX_MAX;
}

function isValid(method: Method, name: string, value: unknown, { prefix }: Fields): boolean {
  const isText = typeof value === "string" && value !== "" && !/\p{Surrogate}/u.test(value);
  switch (name) {
    case "timeout_ms":
      return typeof value === "number" && value > 0 && value <= TIMEOUT_MS_MAX;
    case "limit":
      return value === Infinity || (Number.isSafeInteger(value) && Number(value) >= 0);
    case "signal":
      return isFields(value) && typeof value.addEventListener === "function";
    case "level":
      return isText && parseLevel(value) !== undefined;
    case "renewals":
    case "reverse":
      return typeof value === "boolean";
    case "prefix":
    case "separator":
      return isText;
    case "key":
    case "after":
    case "before":
      if (method === "watch" && name === "after") return isCursor(value);
      return isText || (!prefix && Number.isSafeInteger(value));
    default:
      return typeof value === "function";
  }
}
