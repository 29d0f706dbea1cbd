// Creates and updates elements. All text reaches the page through this file, and never as markup.

const SVG_TAGS = new Set(["svg", "g", "path", "rect", "circle", "line", "polyline", "text", "title"]);
// Control characters could hide text or reverse it. Tabs, line feeds and joiners stay.
const CONTROLS = /[^\P{Cc}\t\n]|[^\P{Cf}\u200c\u200d]|[\p{Cs}\u2028\u2029]/gu;

/** Returns text in which each control character is written as an escape. */
export function visible(text) {
  return String(text).replace(CONTROLS, (c) => `\\u${c.codePointAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * Returns a new element. Children are nodes, texts, numbers or lists of them; null and false are
 * left out. Attributes named `on...` are handlers, and `style` is an object of CSS properties.
 */
export function h(tag, attributes, ...children) {
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value === false || value == null) continue;
    if (name.startsWith("on")) (element.handlers ??= {})[name] = element[name] = value;
    else if (name === "style") for (const key in value) element.style.setProperty(key, value[key]);
    else element.setAttribute(name, value === true ? "" : visible(value));
  }
  const nodes = toNodes(children);
  for (const node of nodes) element.append(node);
  element.hasHandlers = element.handlers || nodes.some((node) => node.hasHandlers);
  return element;
}

// A child that is left out becomes an empty text, so that its neighbours keep their positions.
function toNodes(children) {
  return children.flat(Infinity).map((child) =>
    (child instanceof Node ? child : new Text(child === false ? "" : visible(child ?? ""))));
}

/**
 * Gives an element these children, and changes only what differs, so that focus, selection, typed
 * text and scroll positions stay. Children are matched by their `data-key`, or else by position. The
 * children of an element with `data-keep` are left alone.
 */
export function render(parent, ...children) {
  updateChildren(parent, toNodes(children));
}

function updateChildren(parent, wanted) {
  const present = [...parent.childNodes];
  const keyOf = (node) => node?.getAttribute?.("data-key") ?? null;
  const unused = new Set(present);
  const nodes = wanted.map((node, index) => {
    const key = keyOf(node);
    const old = key === null || keyOf(present[index]) === key ? present[index] : present.find((one) => keyOf(one) === key);
    if (old?.nodeName !== node.nodeName || keyOf(old) !== key || !unused.delete(old)) return node;
    if (old.nodeType !== Node.TEXT_NODE) updateElement(old, node);
    else if (old.data !== node.data) old.data = node.data;
    return old;
  });
  for (const old of unused) old.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    // An element loses the focus when it is moved, so its neighbours move instead.
    if (node === next || (node.parentNode === parent && node.contains(document.activeElement))) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

const SET_BY_VISITOR = new Set(["open", "data-copied"]);

export function updateElement(old, node) {
  if (!old.hasHandlers && !node.hasHandlers && old.isEqualNode(node)) return;
  old.hasHandlers = node.hasHandlers;
  for (const name of old.getAttributeNames()) {
    if (!node.hasAttribute(name) && !SET_BY_VISITOR.has(name)) old.removeAttribute(name);
  }
  for (const { name, value } of node.attributes) {
    if (old.getAttribute(name) === value || name === "open") continue;
    if (name === "style") old.style.cssText = value; // the security policy refuses the attribute
    else old.setAttribute(name, value);
    if (name === "value" || name === "selected") old[name] = node[name];
  }
  for (const name in { ...old.handlers, ...node.handlers }) old[name] = node.handlers?.[name] ?? null;
  old.handlers = node.handlers;
  if (!node.hasAttribute("data-keep")) updateChildren(old, [...node.childNodes]);
}
