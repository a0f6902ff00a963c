// A minimal virtual DOM. Views return trees from h(), and render() changes only what differs, so
// focus, selection and scroll positions survive updates. Strings always become text nodes.

const SVG = "http://www.w3.org/2000/svg";

// h("a.chip.small", {href, onclick}, ...children). A child that is false or null keeps its position
// as empty text, so that its siblings keep their elements when it appears.
export function h(selector, attributes, ...children) {
  const [tag, ...classes] = selector.split(".");
  const all = {...attributes};
  all.class = [...classes, all.class].filter(Boolean).join(" ") || null;
  return {tag, attributes: all, children: normalize(children)};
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

export function render(parent, ...children) {
  const nodes = normalize(children);
  nodes.forEach((node, index) => {
    let element = parent.childNodes[index];
    if (!element || element.rendered?.tag !== node.tag) {
      const fresh = create(node, parent);
      if (element) element.replaceWith(fresh);
      else parent.append(fresh);
      element = fresh;
    }
    if (typeof node === "string") {
      if (element.data !== node) element.data = node;
      return;
    }
    setAttributes(element, node.attributes);
    element.rendered = node;
    render(element, node.children);
  });
  while (parent.childNodes.length > nodes.length) parent.lastChild.remove();
}
