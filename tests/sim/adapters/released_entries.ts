/**
 * What the stores of release 0.5.0 wrote under Keyv 5.6 and 6.2, express-session 1 and express-rate-limit 8. Each Keyv
 * set "home" and "ip::1" in its default namespace, "1" and "2" in "users", and "k" in "a/b c".
 * @module
 */
export function releasedEntries(): { key: string; value: string; ttl_ms?: number }[] {
  const text = Deno.readTextFileSync(new URL("testdata/stored-40c2c26b.ndjson", import.meta.url));
  return text.trim().split("\n").map((line) => JSON.parse(line));
}
