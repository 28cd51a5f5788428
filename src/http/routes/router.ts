/** Matches a path to its routes. Routes are tried in order, so `/a/b` must come before `/a/{key}`. @module */
import { decodeEscapes } from "../server/fields.ts";
import type { Route } from "./route.ts";

/** A route that matches a path. */
export interface Match {
  readonly route: Route;
  /** The decoded parameters of the path. */
  readonly parameters: Readonly<Record<string, string>>;
}

/** Matches paths against the templates of routes, such as `/items/{key}`. */
export class Router {
  readonly #entries: readonly { readonly route: Route; readonly pattern: RegExp }[];

  constructor(routes: readonly Route[]) {
    this.#entries = routes.map((route) => ({ route, pattern: patternOf(route.path) }));
  }

  /**
   * All routes that match the path, for all methods.
   *
   * Parameters are decoded after matching. Why: `%2F` is a slash within a key, not a separator.
   */
  find(path: string): Match[] {
    return this.#entries.flatMap(({ route, pattern }) => {
      const match = pattern.exec(path);
      if (match === null) return [];
      const parameters = Object.entries(match.groups ?? {}).map((
        [name, text],
      ) => [name, decodeEscapes(text) ?? text]);
      return [{ route, parameters: Object.fromEntries(parameters) }];
    });
  }

  /**
   * Escapes the slashes in the key part of a path. Returns undefined if the path has no key or ends with a
   * slash.
   */
  escapeKey(path: string): string | undefined {
    if (path.endsWith("/")) return undefined;
    for (const { route } of this.#entries) {
      const key = patternOf(route.path, ".+").exec(path)?.groups?.key;
      if (key !== undefined) return path.slice(0, -key.length) + key.replaceAll("/", "%2F");
    }
    return undefined;
  }
}

/**
 * The regular expression for a template. Each parameter matches one non-empty segment. The argument `key`
 * overrides the pattern for `{key}`.
 */
function patternOf(template: string, key = "[^/]+"): RegExp {
  const source = template.replaceAll(".", "\\.")
    .replaceAll(/\{(\w+)\}/g, (_, name) => `(?<${name}>${name === "key" ? key : "[^/]+"})`);
  return new RegExp(`^${source}$`, "s");
}
