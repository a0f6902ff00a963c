// The building blocks that several views share.

import {h} from "./dom.js";
import {NONE, capitalize, compareText, count, sentence} from "./format.js";
import {href, hrefWith, replaceParameters, route} from "./router.js";
import {outage, part, partError} from "./store.js";

const CIRCLE = "M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 0 0 0-13";
// Each level has its own shape, so that colour is never the only signal.
const ICONS = {
  ok: `${CIRCLE}M5.2 8.2l2 2 3.6-4.2`,
  info: `${CIRCLE}M8 7.5v3.5M8 5v.1`,
  warning: "M8 2 1.5 13.5h13zM8 6.5v3M8 11.5v.1",
  critical: "M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8H5.3l-3.8-3.8V5.3z" +
    "M6 6l4 4M10 6l-4 4",
  unknown: `${CIRCLE}M5.5 8h5`,
  overview: "M2 2h5v6H2zM9 2h5v3H9zM9 7h5v7H9zM2 10h5v4H2z",
  members: "M2 2.5h12v4.5H2zM2 9h12v4.5H2zM4.5 4.75h.1M4.5 11.25h.1",
  services: "M8 1.5l6 3v7l-6 3-6-3v-7zM2 4.5l6 3 6-3M8 7.5v7",
  locks: "M3.5 7h9v7h-9zM5.5 7V4.5a2.5 2.5 0 0 1 5 0V7",
  keys: "M5 8a3 3 0 1 0 0 6a3 3 0 0 0 0-6M7.2 8.8 13.5 2.5M11.5 4.5l2 2",
  network: "M1.5 8h3l2-5 3 10 2-5h3",
  events: "M5.5 4h8.5M5.5 8h8.5M5.5 12h8.5M2.5 4h.1M2.5 8h.1M2.5 12h.1",
  theme: `${CIRCLE}v13M8 5h5.5M8 8h6.5M8 11h5.5`,
  logout: "M6 2.5H2.5v11H6M10.5 5l3 3-3 3M13.5 8H6",
  copy: "M5.5 5.5h8v8h-8zM2.5 10.5v-8h8",
};
const STATE_LEVELS = {alive: "ok", suspect: "warning", dead: "critical"};
const PAGE_ROWS = 50;

export const stateLevel = (state) => STATE_LEVELS[state] ?? "unknown";

export const icon = (name) => h("svg.icon", {viewBox: "0 0 16 16", "aria-hidden": "true"},
  h("path", {d: ICONS[name]}));
export const levelIcon = (level) =>
  h("span.level", {class: level, role: "img", "aria-label": level === "info" ? "note" : level},
    icon(level));
export const badge = (level, text) => h("span.badge", {class: level}, icon(level), text);
export const stateBadge = (state) => badge(stateLevel(state), state);
export const memberLink = (name) => h("a.name", {href: href("members", name)}, name);
export const mono = (text) => h("span.mono", {}, text ?? NONE);
export const muted = (...text) => h("span.muted", {}, text);
export const moreLink = (link, text) => h("a.more", {href: link}, text);

// `linkOf` gives the address for a "key=value" text.
export function chips(pairs, linkOf, limit = Infinity) {
  const texts = Array.isArray(pairs) ? [...new Set(pairs)]
    : Object.entries(pairs ?? {}).map(([key, value]) => `${key}=${value}`);
  if (!texts.length) return muted(NONE);
  return h("span.chips", {},
    texts.slice(0, limit).map((text) =>
      h(linkOf ? "a.chip" : "span.chip", {key: text, href: linkOf?.(text), title: text}, text)),
    texts.length > limit && muted(`+${texts.length - limit}`));
}

// The clipboard is available only over HTTPS or on localhost. A click selects the text anywhere.
export function command(text) {
  const copy = async ({currentTarget: button}) => {
    await navigator.clipboard.writeText(text);
    getSelection().selectAllChildren(button.previousSibling);
  };
  return h("span.shell", {}, h("code.command", {}, text), navigator.clipboard &&
    h("button.plain", {onclick: copy, title: "Copy", "aria-label": `Copy ${text}`}, icon("copy")));
}

export function page({title, parent, aside, cli}, ...content) {
  return [
    h("header.heading", {},
      h("div", {}, parent && h("a.parent", {href: href(parent)}, capitalize(parent)),
        h("div.title", {}, h("h1", {}, title), aside)),
      cli && command(cli)),
    content];
}

export function card({id, title, aside}, ...content) {
  return h("section.card", {id}, title && h("header", {}, h("h2", {}, title), aside), content);
}

export const columns = (...cards) => h("div.columns", {}, cards);
export const note = (...text) => h("p.note", {}, text);

export function empty(title, text, cli) {
  return h("div.empty", {}, h("strong", {}, title), text && h("p", {}, text), cli && command(cli));
}

export function tile({label, value, detail, level, link}) {
  return h(link ? "a.tile" : "div.tile", {href: link}, h("span.label", {}, label),
    h("span.value", {}, value),
    h("span.detail", {}, Boolean(level) && level !== "ok" && levelIcon(level),
      h("span", {}, detail)));
}

// `rows` holds [label, value] pairs. A row that is false is left out.
export function facts(rows) {
  return h("dl.facts", {}, rows.filter(Boolean).map(([label, value]) =>
    h("div", {}, h("dt", {}, label), h("dd", {}, value ?? NONE))));
}

export function meter(done, total) {
  return h("span.meter", {}, h("progress", {value: done, max: total || 1, "aria-hidden": "true"}),
    `${count(done)} of ${count(total)}`);
}

// The daemon's messages put commands in backticks.
export const withCode = (text) =>
  text.split(/`([^`]+)`/).map((piece, index) => (index % 2 ? h("code", {}, piece) : piece));

export function problemList(problems, limit = 12) {
  return h("ul.problems", {},
    problems.slice(0, limit).map(({level, title, detail, link, command: cli, key}) =>
      h("li", {key: key ?? `${link} ${cli ?? title}`}, levelIcon(level),
        h("div.text", {}, h(link ? "a.name" : "strong", {href: link}, withCode(title)),
          detail && h("p", {}, withCode(detail))),
        cli && command(cli))),
    problems.length > limit && h("li", {}, muted(`and ${count(problems.length - limit)} more`)));
}

function unsupported(subject) {
  const {node, version} = part("status") ?? {};
  return empty("Not supported by this node",
    `The node ${node} (version ${version}) does not report ${subject}.`);
}

// What to show in place of a part that has no data. Null if it has data.
export function missing(name, subject, hasData = Boolean(part(name))) {
  const error = partError(name);
  if (error?.unsupported) return unsupported(subject);
  if (hasData) return null;
  if (error) {
    return empty(`Cannot read ${subject}`, sentence(error.message),
      error.code && `sotto explain ${error.code}`);
  }
  return outage() ? empty("No data", `${outage().title}.`) : empty("Loading…");
}

export const outdatedBanner = (message) => h("p.banner.warning", {}, icon("warning"),
  `This data is out of date. ${sentence(message)}`);

// A warning above data whose last refresh failed.
export function outdated(name, hasData = Boolean(part(name))) {
  const error = partError(name);
  return error && hasData && !error.unsupported && outdatedBanner(error.message);
}

export function search(label, reset = "page") {
  return h("input.search", {type: "search", placeholder: label, "aria-label": label,
    autocomplete: "off", value: route().parameters.q ?? "",
    oninput: ({target}) => replaceParameters({q: target.value, [reset]: ""})});
}

// Whether `texts` contain each word of the search.
export function matchesSearch(query, texts) {
  const text = texts.join("\n").toLowerCase();
  return query.toLowerCase().split(/\s+/).every((word) => text.includes(word));
}

// Links that set one parameter. `options` holds [value, label, count].
export function choice(label, parameter, options, reset = "page") {
  const current = route().parameters[parameter] ?? "";
  return h("div.choice", {role: "group", "aria-label": label}, options.map(([value, text, total]) =>
    h("a", {href: hrefWith({[parameter]: value, [reset]: ""}),
      "aria-current": value === current ? "true" : null},
    text, total !== undefined && muted(" ", count(total)))));
}

function showTopOfCard({currentTarget}) {
  const section = currentTarget.closest(".card");
  if (section.getBoundingClientRect().top < 0) section.scrollIntoView();
}

export function pager({first, last, total, previous, next, labels = ["Previous", "Next"]}) {
  // With a tabindex, a button keeps the focus when it loses its link on the last page.
  const button = (link, text) => h("a.button", {tabindex: link ? 0 : -1, role: "link",
    href: link || null, "aria-disabled": link ? null : "true",
    onclick: link ? showTopOfCard : null}, text);
  return h("div.pager", {}, muted(`${count(first)}–${count(last)} of ${count(total)}`),
    button(previous, labels[0]), button(next, labels[1]));
}

// Returns the rows of the page that `parameter` selects, and the links to the other pages.
export function paginate(rows, parameter, size) {
  const pages = Math.ceil(rows.length / size);
  if (pages <= 1) return [rows, null];
  const at = Math.min(pages, Math.max(1, parseInt(route().parameters[parameter]) || 1));
  const link = (to) => to >= 1 && to <= pages && hrefWith({[parameter]: to});
  const shown = rows.slice((at - 1) * size, at * size);
  const first = (at - 1) * size + 1;
  return [shown, pager({first, last: first + shown.length - 1, total: rows.length,
    previous: link(at - 1), next: link(at + 1)})];
}

// A missing value sorts last in both directions.
function sorted(rows, key, isDescending) {
  const keyed = rows.map((row) => [key(row) ?? null, row]);
  keyed.sort(([a], [b]) => {
    if (a === null || b === null) return (a === null) - (b === null);
    return (typeof a === "string" ? compareText(a, b) : a - b) * (isDescending ? -1 : 1);
  });
  return keyed.map(([, row]) => row);
}

// A sortable, paged table. A column is {title, cell, sort, class}: `cell` and `sort` map a row to
// its content and to its sort key. `keyOf` identifies a row across updates. `prefix` separates the
// URL parameters of two tables in a view.
export function table({label, columns: all, rows, keyOf = (row) => row.name, prefix = "",
  size = PAGE_ROWS, attributes}) {
  const order = route().parameters[`${prefix}sort`] ?? "";
  const idOf = (column) => column.title.toLowerCase().replace(/\W+/g, "_");
  const active = all.find((column) => column.sort && idOf(column) === order.replace(/^-/, ""));
  const isDescending = order.startsWith("-");
  const [shown, links] =
    paginate(active ? sorted(rows, active.sort, isDescending) : rows, `${prefix}page`, size);
  const head = (column) => {
    const next = (column === active && !isDescending ? "-" : "") + idOf(column);
    const direction = isDescending ? "descending" : "ascending";
    return h("th", {scope: "col", class: column.class,
      "aria-sort": column === active ? direction : null},
    column.sort ? h("a", {href: hrefWith({[`${prefix}sort`]: next, [`${prefix}page`]: ""})},
      column.title) : column.title);
  };
  return [
    h("div.scroll", {role: "region", "aria-label": label, tabindex: 0}, h("table", {},
      h("thead", {}, h("tr", {}, all.map(head))),
      h("tbody", {}, shown.map((row) => h("tr", {key: keyOf(row), ...attributes?.(row)},
        all.map((column) => h("td", {class: column.class}, column.cell(row)))))))),
    links];
}
