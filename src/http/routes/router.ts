/** Matches a path to its routes. Routes are tried in order, so `/a/b` must come before `/a/{key}`. @module */
import { decodeEscapes } from "../server/fields.ts";
import type { Route } from "./route.ts";

/** A route that matches a path. */
export interface Match {
  readonly route: Route;
  /** The decoded parameters of the path. */
  readonly parameters: Readonly<Record<string, string>>;
}

/** A path whose key, or name of a lock, has slashes that are not escaped. */
export interface SplitPath {
  readonly before: string;
  readonly parameter: "key" | "name";
  readonly text: string;
  readonly after: string;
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

  /** Splits a path that would match a route of this method if the slashes in its key or name were escaped. */
  splitAtSlashes(method: string, path: string): SplitPath | undefined {
    for (const { route } of this.#entries) {
      if (route.method !== method) continue;
      const groups = patternOf(route.path, ".+").exec(path)?.groups ?? {};
      const parameter = "key" in groups ? "key" : "name";
      const text = groups[parameter];
      if (!text?.includes("/")) continue;
      const after = route.path.split(`{${parameter}}`)[1]!;
      return { before: path.slice(0, -(text + after).length), parameter, text, after };
    }
    return undefined;
  }
}

/**
 * The regular expression for a template. Each parameter matches one non-empty segment. The argument `text`
 * overrides the pattern for `{key}` and `{name}`.
 */
function patternOf(template: string, text = "[^/]+"): RegExp {
  const source = template.replaceAll(".", "\\.")
    .replaceAll(/\{(\w+)\}/g, (_, name) => `(?<${name}>${["key", "name"].includes(name) ? text : "[^/]+"})`);
  return new RegExp(`^${source}$`, "s");
}
