/**
 * The members of a cluster without a file have ids such as `127-000-000-001_08082`, which sort like their addresses.
 * People read and type `127.0.0.1:8082`. JSON, messages and files keep the ids.
 * @module
 */

/** An id that stands alone, and not in a path or a longer name. */
const ADDRESS_ID = /(?<![\w/\\-])(\d{3}-\d{3}-\d{3}-\d{3}|localhost)_(\d{5})(?![\w/\\-])/g;

/** The name of a replica for people. */
export function readableId(id: string): string {
  return withReadableIds(id);
}

/** A sentence with readable names. Requires: it has no keys or values of users. */
export function withReadableIds(text: string): string {
  if (!text.includes("_")) return text;
  return text.replace(ADDRESS_ID, (_id, host: string, port: string) => {
    const name = host === "localhost" ? host : host.split("-").map(Number).join(".");
    return `${name}:${Number(port)}`;
  });
}
