// The event history. sotto-web filters it and sends one page at a time.

import {h} from "./dom.js";
import {clock, date, sentence} from "./format.js";
import {hrefWith} from "./router.js";
import {lastEvent, nodes, now, resource} from "./store.js";
import {card, choice, empty, levelIcon, memberLink, muted, outdatedBanner, page, pager, search}
  from "./widgets.js";

export function fetchEvents(slot, filter) {
  const query = new URLSearchParams(Object.entries(filter).filter(([, value]) => value));
  return resource(slot, `api/events?${query}`, lastEvent());
}

// `result` comes from fetchEvents(). A brief list shortens each event.
export function eventList({data, error}, whenEmpty, isBrief = true) {
  if (!data) return error ? empty("Cannot read the events", sentence(error)) : empty("Loading…");
  const warning = Boolean(error) && outdatedBanner(error);
  if (!data.events.length) return [warning, empty(whenEmpty)];
  return [warning, h("ol.events", {class: isBrief && "brief"}, data.events.map((entry) => {
    const {t, member, event} = entry.value;
    const [text, detail] = entry.summary;
    return h("li", {key: entry.id, "data-severity": entry.severity}, levelIcon(entry.severity),
      h("time", {datetime: t, title: t}, date(t) !== date(now()) && `${date(t)} `, clock(t)),
      h("div.text", {}, h("div", {}, member && memberLink(member), " ", text),
        detail && h("p", {}, detail)),
      !isBrief && h("span.chip.wide", {}, event));
  }))];
}

export function eventsView({parameters: {q, severity, type, member, before}}) {
  const result = fetchEvents("events", {q, severity, type, member, before});
  const {events = [], offset, matches, previous} = result.data ?? {};
  const pause = before ? "" : (events[0]?.id ?? nodes[0].last_event ?? 0) + 1;
  return page({title: "Events", cli: "sotto events -f"},
    h("div.toolbar", {}, search("Search events", "before"),
      choice("Severity", "severity",
        [["", "Any severity"], ["warning", "Warning or worse"], ["critical", "Critical"]],
        "before"),
      choice("Type", "type", [["", "Any type"], ["membership", "Members"], ["node", "Node"],
        ["service", "Services"], ["security", "Security"], ["user", "User"]], "before"),
      member && h("a.button", {href: hrefWith({member: "", before: ""}), title: "Remove filter"},
        `Member: ${member} ×`),
      h("a.button", {id: "pause", href: hrefWith({before: pause})}, before ? "Resume" : "Pause"),
      before && muted(offset ? `Paused, ${offset} newer` : "Paused")),
    card({id: "events"},
      eventList(result, q || severity || type || member ? "No event matches" : "No events", false),
      events.length > 0 && pager({first: offset + 1, last: offset + events.length, total: matches,
        labels: ["Newer", "Older"], previous: offset > 0 && hrefWith({before: previous}),
        next: offset + events.length < matches && hrefWith({before: events.at(-1).id})})));
}
