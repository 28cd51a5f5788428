/**
 * Converts replica ids to addresses for display. In a cluster without a cluster file, members have ids such as
 * `127-000-000-001_08082`, which sort like their addresses. People read and type `127.0.0.1:8082` instead. Files,
 * JSON output and the messages between replicas keep the ids.
 * @module
 */

/** The name of a replica for people. */
export function readableId(id: string): string {
  return withReadableIds(id);
}

/**
 * Replaces each id such as `127-000-000-001_08082` in a text with its address. Text in quotes, such as a key or
 * a value, stays as it is. The source of this function is copied into the dashboard's script, so the function
 * must not refer to anything else in this module.
 */
export function withReadableIds(text: string): string {
  if (!/_\d{5}/.test(text)) return text;
  // Quoted text, or an id that is not part of a path, of a file name or of a longer name.
  const pattern =
    /"(?:[^"\\]|\\.)*"|(?<!\w)'[^']*'|(?<![\w/\\-])(\d{3}-\d{3}-\d{3}-\d{3}|localhost)_(\d{5})(?![\w/\\-]|\.\w*[g-z])/g;
  return text.replace(pattern, (found, host: string | undefined, port: string) => {
    if (host === undefined) return found;
    const name = host === "localhost" ? host : host.split("-").map(Number).join(".");
    return `${name}:${Number(port)}`;
  });
}
