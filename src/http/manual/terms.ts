/** Turns the text of pages and of questions into the terms that the search compares. @module */
import { stemmer } from "stemmer";

/** A word or a number. `disk_full` is two words, and "timed out", "back up" and "fail over" are one each. */
export const WORD =
  /\btim(?:e|es|ed|ing)\s+out\b|\bback\s+up\b|\bfail\s+over\b|[\p{L}\p{N}]+(?:(?<=\d)\.\d+)*(?:['’][a-z]+)?/giu;

/**
 * Words that the search ignores. "get", "one", "all", "once" and "not" are not among them, as they matter in
 * quartet.
 */
const STOP_WORDS: ReadonlySet<string> = new Set(
  (`a about am an and any are as at be been but by can could data did do does for from happen happens has have how i if in
  into is it its make me mean means my now of on or our please should so than that the their them then there these they
  this to us want was we were what when where which who why will with would you your`).split(/\s+/),
);

/** Groups of words that the search treats as synonyms. A word with two meanings is in two groups. */
const SYNONYMS: readonly (readonly string[])[] = [
  "delete drop remove decommission",
  "get read",
  "put write",
  "miss stale old",
  "replica node server member machine host vm",
  "disk drive ssd volume",
  "replace swap",
  "undo restore recover back",
  "increment counter",
  "retry repeat resend again",
  "expire expiry ttl",
  "secret password",
  "authentication login token",
  "damaged corrupt",
  "lock mutex",
  "watch subscribe",
  "start boot",
  "restart reboot",
  "crash die died dead down lost gone fail failure broken faulty destroyed",
  "error fail failure",
  "add join",
  "stop shutdown",
  "tls ssl encrypt",
  "limit maximum size big large largest",
  "transaction txn",
  "partition cut isolate",
].map((words) => words.split(" ").map(stemmer));

/** The term for a match of `WORD`; undefined for a stop word. */
export function termOf(word: string): string | undefined {
  const lower = word.toLowerCase();
  if (/\sout$/.test(lower)) return "timeout";
  if (/\s/.test(lower)) return stemmer(lower.replace(/\s+/, ""));
  if (/n['’]t$|^cannot$/.test(lower)) return "not";
  const bare = lower.replace(/['’].*/, "");
  return STOP_WORDS.has(bare) ? undefined : stemmer(bare);
}

export function termsOf(text: string): string[] {
  return (text.match(WORD) ?? []).flatMap((word) => termOf(word) ?? []);
}

/** The names such as `no_leader` in a text. */
export function namesOf(text: string): string[] {
  return text.toLowerCase().split(/\W+/).filter((word) => /[a-z]_[a-z]/.test(word));
}

export function synonymsOf(term: string): string[] {
  return SYNONYMS.filter((group) => group.includes(term)).flat().filter((other) => other !== term);
}
