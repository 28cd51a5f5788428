/** @import { Markup } from "./markup.ts" */

/** @type {WeakMap<Node, Markup>} */
const drawn = new WeakMap();

/**
 * Makes the children of an element equal to a list of `Markup`. Elements stay in place, and so keep the focus.
 * A child with `data-key` keeps its element when others are added or removed before it.
 * @param {Element} parent
 * @param {Markup["children"]} children
 */
export function draw(parent, children) {
  const keys = new Set([undefined, ...children.map(keyOf)]);
  for (const child of [...parent.children]) if (!keys.has(keyOf(drawn.get(child)))) child.remove();
  children.forEach((markup, index) => {
    let node = parent.childNodes[index];
    const isText = typeof markup === "string";
    const isInserted = keyOf(node && drawn.get(node)) !== keyOf(markup);
    if (isInserted || node?.nodeName.toLowerCase() !== (isText ? "#text" : markup.tag)) {
      const space = !isText && markup.tag === "svg" ? "http://www.w3.org/2000/svg" : parent.namespaceURI;
      const made = isText ? document.createTextNode("") : document.createElementNS(space, markup.tag);
      if (node === undefined) parent.append(made);
      else if (isInserted) node.before(made);
      else node.replaceWith(made);
      node = made;
    }
    if (!isText) drawElement(/** @type {Element} */ (node), markup);
    else if (node.nodeValue !== markup) node.nodeValue = markup;
  });
  while (parent.childNodes.length > children.length) parent.lastChild?.remove();
}

/** @param {Markup | string | undefined} markup */
function keyOf(markup) {
  return typeof markup === "object" ? markup.attributes["data-key"] : undefined;
}

/** @type {(element: Element, markup: Markup) => void} */
function drawElement(element, markup) {
  const before = drawn.get(element);
  if (before === markup) return;
  drawn.set(element, markup);
  draw(element, markup.children);
  for (const name in { ...before?.attributes, ...markup.attributes }) {
    const value = markup.attributes[name];
    // Set the value of a `select` again if it shows another value. When its options change, a `select` keeps the
    // index of the selected option, not its value.
    const hasMoved = markup.tag === "select" && name === "value" && Reflect.get(element, name) !== `${value}`;
    if (value === before?.attributes[name] && !hasMoved) continue;
    if (name.startsWith("on") || name === "value") Reflect.set(element, name, value ?? "");
    else if (value === undefined || value === false) element.removeAttribute(name);
    else element.setAttribute(name, String(value));
  }
}

/**
 * Calls `pick` with the ids of the replica or link in a picture that is clicked, or chosen with the keyboard.
 * @param {Element} root
 * @param {(...ids: string[]) => void} pick
 */
export function listenForPicks(root, pick) {
  /** @param {Event} event */
  const listener = (event) => {
    const ids = /** @type {Element} */ (event.target).closest("[data-pick]")?.getAttribute("data-pick");
    if (!ids || (event instanceof KeyboardEvent && !["Enter", " "].includes(event.key))) return;
    event.preventDefault();
    pick(...ids.split(" "));
  };
  root.addEventListener("click", listener);
  root.addEventListener("keydown", listener);
}
