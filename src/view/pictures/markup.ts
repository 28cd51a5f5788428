/** Elements of HTML and SVG as plain data, which `draw.js` puts on a page. Text is never parsed as markup. @module */

/** What handlers use of an event. `key` is set for the keyboard. */
export interface PageEvent {
  readonly target: { readonly value: string };
  readonly key?: string;
  readonly ctrlKey?: boolean;
  readonly metaKey?: boolean;
  preventDefault(): void;
}

/** A function is a handler, such as `onclick`. False and undefined leave the attribute out. */
type Attribute =
  | string
  | number
  | boolean
  | undefined
  | ((event: PageEvent) => void);

export interface Markup {
  readonly tag: string;
  readonly attributes: Readonly<Record<string, Attribute>>;
  readonly children: readonly (Markup | string)[];
}

export type Child = Markup | string | false | undefined;

/**
 * `name` is a tag with its classes, such as `g.replica.down`. An absent child keeps its place, so its siblings
 * keep the focus. The dashboard's script contains the source of this function, so it must use nothing else.
 */
export function h(
  name: string,
  attributes: Markup["attributes"] = {},
  ...children: (Child | readonly Child[])[]
): Markup {
  const [tag, ...classes] = name.split(".");
  return {
    tag: tag!,
    attributes: classes.length === 0 ? attributes : { class: classes.join(" "), ...attributes },
    children: children.flat().map((child) => child || ""),
  };
}

export function picture(
  name: string,
  [width, height]: readonly [number, number],
  label: string,
  ...children: (Child | readonly Child[])[]
): Markup {
  return h(
    `svg.picture.${name}`,
    { viewBox: `0 0 ${width} ${height}`, role: "group", "aria-label": label },
    ...children,
  );
}

/** The names of the classes `tint0` to `tint7`. */
export const COLORS = ["blue", "orange", "green", "purple", "pink", "teal", "gold", "red"];

/** The class that colors a number or a value. A value that names a color gets that color. */
export function tint(of: number | string): string {
  if (typeof of === "number") return `tint${of % COLORS.length}`;
  const named = COLORS.findIndex((color) => of.startsWith(color));
  return tint(named >= 0 ? named : [...of].reduce((sum, each) => sum + each.codePointAt(0)!, 0));
}

/** Keeps the end, in which generated names differ. */
export function shortened(text: string, max: number): string {
  const all = [...text];
  return all.length <= max ? text : `…${all.slice(1 - max).join("")}`;
}
