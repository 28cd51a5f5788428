/** Makes the children of an element equal to a list of `Markup`. Elements stay in place, and so keep the focus. */
export function draw(parent, children) {
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
  children.forEach((markup, index) => {
    let node = parent.childNodes[index];
    const isText = typeof markup === "string";
    if (node?.nodeName.toLowerCase() !== (isText ? "#text" : markup.tag)) {
      const space = markup.tag === "svg" ? "http://www.w3.org/2000/svg" : parent.namespaceURI;
      const made = isText ? document.createTextNode("") : document.createElementNS(space, markup.tag);
      if (node === undefined) parent.append(made);
      else node.replaceWith(made);
      node = made;
    }
    if (!isText) drawElement(node, markup);
    else if (node.data !== markup) node.data = markup;
  });
}

function drawElement(element, markup) {
  if (element.drawn === markup) return;
  const before = element.drawn?.attributes ?? {};
  element.drawn = markup;
  draw(element, markup.children);
  for (const name in { ...before, ...markup.attributes }) {
    const value = markup.attributes[name];
    if (value === before[name]) continue;
    if (name.startsWith("on") || name === "value") element[name] = value ?? "";
    else if (value === undefined || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value);
  }
}

/** Calls `pick` with the ids of the replica or link in a picture that is clicked, or chosen with the keyboard. */
export function listenForPicks(root, pick) {
  const listener = (event) => {
    const ids = event.target.closest("[data-pick]")?.dataset.pick;
    if (ids === undefined || event.type === "keydown" && !["Enter", " "].includes(event.key)) return;
    event.preventDefault();
    pick(...ids.split(" "));
  };
  root.addEventListener("click", listener);
  root.addEventListener("keydown", listener);
}
