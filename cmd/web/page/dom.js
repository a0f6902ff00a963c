// A minimal virtual DOM. Views return trees from h(), and render() changes only what differs, so
// focus, selection and scroll positions survive updates. Strings always become text nodes.

const SVG = "http://www.w3.org/2000/svg";

// h("a.chip.small", {href, onclick}, ...children). A child that is false or null keeps its position
// as empty text, so that its siblings keep their elements when it appears. The attribute `key`
// identifies an item of a list, which then keeps its element when its position changes.
export function h(selector, attributes, ...children) {
  const [tag, ...classes] = selector.split(".");
  const {key, ...all} = attributes ?? {};
  all.class = [...classes, all.class].filter(Boolean).join(" ") || null;
  return {tag, key, attributes: all, children: normalize(children)};
}

function normalize(children) {
  return children.flat(Infinity).map((child) => {
    if (child === null || child === undefined || child === false) return "";
    return typeof child === "object" ? child : String(child);
  });
}

function create(node, parent) {
  if (typeof node === "string") return document.createTextNode("");
  return node.tag === "svg" || parent.namespaceURI === SVG ?
    document.createElementNS(SVG, node.tag) : document.createElement(node.tag);
}

function setAttributes(element, attributes) {
  const before = element.rendered?.attributes ?? {};
  for (const name of Object.keys({...before, ...attributes})) {
    const value = attributes[name];
    if (name.startsWith("on")) element[name] = value ?? null;
    else if (value === before[name]) continue;
    else if (name === "value" && element.localName === "input") element.value = value;
    else if (value === null || value === undefined) element.removeAttribute(name);
    else element.setAttribute(name, value);
  }
}

// The element for each node. Nodes with the same key, or with none, are matched in their order.
function match(parent, nodes) {
  const existing = Map.groupBy(parent.childNodes, (element) => element.rendered?.key);
  return nodes.map((node) => {
    const element = existing.get(node.key)?.shift();
    return element && element.rendered?.tag === node.tag ? element : create(node, parent);
  });
}

// Makes `elements` the children of `parent`. The focused one stays, because a move would blur it.
function arrange(parent, elements) {
  const wanted = new Set(elements);
  for (const child of [...parent.childNodes]) if (!wanted.has(child)) child.remove();
  elements.forEach((element, index) => {
    while (parent.childNodes[index] !== element) {
      if (element.contains(document.activeElement)) parent.childNodes[index].remove();
      else parent.insertBefore(element, parent.childNodes[index] ?? null);
    }
  });
}

export function render(parent, ...children) {
  const nodes = normalize(children);
  const elements = match(parent, nodes);
  arrange(parent, elements);
  nodes.forEach((node, index) => {
    const element = elements[index];
    if (typeof node === "string") {
      if (element.data !== node) element.data = node;
      return;
    }
    setAttributes(element, node.attributes);
    element.rendered = node;
    render(element, node.children);
  });
}
