// Builds and updates elements. Strings only ever become text nodes, so no data can become markup.

const SVG_TAGS = new Set(["svg", "path", "line"]);
const EVENTS = ["onclick", "oninput", "onchange", "onsubmit", "onpointermove", "onpointerleave"];

function flatten(children, nodes = []) {
  for (const child of children) {
    if (Array.isArray(child)) flatten(child, nodes);
    else if (child instanceof Node) nodes.push(child);
    else if (child !== null && child !== undefined && child !== false && child !== "") nodes.push(document.createTextNode(child));
  }
  return nodes;
}

/** Create an element, as in h("a.button", { href }, "Text"). The attributes may be left out. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  if (classes.length) element.setAttribute("class", classes.join(" ").trim());
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (EVENTS.includes(name)) element[name] = value;
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, value);
  }
  element.append(...flatten(children));
  return element;
}

const keyOf = (node) => `${node.nodeName} ${node.dataset?.key ?? ""}`;

/**
 * Give an element new children, reusing the present ones so that focus, selection and typed text
 * survive. Siblings that come and go need a data-key. The content of data-foreign is left alone,
 * and a checkbox with data-bound follows its attribute instead of the user.
 */
export function patch(parent, ...children) {
  const present = new Map();
  for (const node of parent.childNodes) {
    if (!present.has(keyOf(node))) present.set(keyOf(node), []);
    present.get(keyOf(node)).push(node);
  }
  const wanted = flatten(children).map((node) => update(present.get(keyOf(node))?.shift(), node));
  for (const unused of [...present.values()].flat()) unused.remove();
  wanted.forEach((node, index) => {
    if (parent.childNodes[index] !== node) parent.insertBefore(node, parent.childNodes[index] ?? null);
  });
}

function update(old, fresh) {
  if (!old) return fresh;
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return old;
  }
  if (old.hasAttribute("data-foreign")) return old;
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  if (old.hasAttribute("data-bound")) old.checked = fresh.checked;
  for (const name of EVENTS) old[name] = fresh[name];
  patch(old, ...fresh.childNodes);
  return old;
}
