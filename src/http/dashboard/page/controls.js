/** Buttons, fields and tables. */
/** @import { Child, Markup } from "../../../view/pictures/markup.ts" */
import { withReadableIds } from "../../../base/readable_ids.ts";
import { h } from "../../../view/pictures/markup.ts";

/** The attributes of a field for keys or values, which a browser must not correct. */
export const VERBATIM = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };

/** An id or a sentence, with the names of replicas as people read them. */
export const readable = withReadableIds;

/** @type {(label: string, onclick: () => void, more?: Markup["attributes"]) => Markup} */
export const button = (label, onclick, more = {}) => h("button", { type: "button", onclick, ...more }, label);

/** @type {(label: string, value: string, options: string[][], choose: (value: string) => void) => Markup} */
export const select = (label, value, options, choose) =>
  h(
    "select",
    { "aria-label": label, value, onchange: ({ target }) => choose(target.value) },
    options.map(([value, text = value]) => h("option", { value }, text)),
  );

/** @type {(name: string, submit: () => void, ...children: Child[]) => Markup} */
export const form = (name, submit, ...children) =>
  h(name, {
    onsubmit(event) {
      event.preventDefault();
      submit();
    },
  }, children);

/**
 * A table whose first row is the header. The last cell of a short row spans the remaining columns.
 * @param {readonly (readonly (string | Markup)[])[]} rows
 * @param {(text: string, column: number) => string | false} lookOf the class of a cell
 */
export function table([header, ...rows], lookOf = () => false) {
  if (header === undefined) return undefined;
  const body = rows.map((row) =>
    h(
      "tr",
      {},
      row.map((cell, at) =>
        h(at === 0 ? "th" : "td", {
          scope: at === 0 && "row",
          class: typeof cell === "string" && lookOf(cell, at),
          colspan: at === row.length - 1 && header.length - at,
        }, typeof cell === "string" ? readable(cell) : cell)
      ),
    )
  );
  const head = h(
    "tr",
    {},
    header.map((cell) => h("th", { scope: "col" }, typeof cell === "string" ? readable(cell) : cell)),
  );
  return h("div.scroll", { tabindex: 0 }, h("table", {}, h("thead", {}, head), h("tbody", {}, body)));
}
