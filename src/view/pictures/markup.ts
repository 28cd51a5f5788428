/** Elements of HTML and SVG as plain data, which `draw.js` puts on a page. Text is never parsed as markup. @module */

/** The part of a DOM event that handlers use. `key` is set only for keyboard events. */
export interface PageEvent {
  readonly target: { readonly value: string };
  readonly key?: string;
  readonly repeat?: boolean;
  readonly isComposing?: boolean;
  readonly ctrlKey?: boolean;
  readonly metaKey?: boolean;
  preventDefault(): void;
}

/**
 * The value of an attribute. A function is an event handler, as for `onclick`. False and undefined omit the
 * attribute.
 */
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
 * Creates an element. `name` is a tag with its classes, such as `g.replica.down`. A child that is false or
 * undefined becomes empty text, so that the other children keep their positions, and the keyboard focus, in a
 * redraw.
 *
 * The source of this function is copied into the dashboard's script, so it must not refer to anything outside
 * itself.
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

/** The colors of the CSS classes `tint0` to `tint7`. */
export const COLORS = ["blue", "orange", "green", "purple", "pink", "teal", "gold", "red"];

/** The class that colors a number or a value. A value that names a color gets that color. */
export function tint(of: number | string): string {
  if (typeof of === "number") return `tint${of % COLORS.length}`;
  const named = COLORS.findIndex((color) => of.startsWith(color));
  return tint(named >= 0 ? named : [...of].reduce((sum, each) => sum + each.codePointAt(0)!, 0));
}

/** Shortens text to `max` characters by cutting off its start, because generated names differ at the end. */
export function shortened(text: string, max: number): string {
  const all = [...text];
  return all.length <= max ? text : `…${all.slice(1 - max).join("")}`;
}

/** The beginning of a text that fits into a width, by a generous estimate for bold letters of 12 pixels. */
export function fitting(text: string, width: number): string {
  let left = width;
  return [...text].filter((letter) => {
    if (/[fijlrt ]/.test(letter)) left -= 6;
    else left -= /[a-kn-vx-z0-9]/.test(letter) ? 8.6 : 13.5;
    return left >= 0;
  }).join("");
}
