// The event history. sotto-web filters it and sends one page at a time.

import {h} from "./dom.js";
import {clock, date, nameList, sentence, words} from "./format.js";
import {hrefWith} from "./router.js";
import {lastEvent, now, resource} from "./store.js";
import {card, choice, empty, levelIcon, memberLink, muted, outdatedBanner, page, pager, search}
  from "./widgets.js";

const PHRASES = {
  suspected: "is suspected", died: "was declared dead", refuted: "refuted a suspicion",
  updated: "was updated", forgotten: "was forgotten", reaped: "was removed from the member list",
  announced: "announced itself", accused: "was suspected by others", isolated: "is isolated",
  minority: "sees a minority of the members", paused: "was paused",
  name_conflict: "has a name conflict", sends_refused: "cannot send UDP packets",
  cluster_changed: "changed the cluster",
  lock_acquired: "acquired a lock", lock_released: "released a lock", lock_expired: "lost a lock",
  service_passing: "has a passing instance", service_failing: "has a failing instance",
  service_draining: "drained an instance", service_removed: "removed an instance",
  key_trouble: "cannot decrypt messages", clock_suspect: "may have a wrong clock",
  events_missed: "missed some user events",
};

// The text after the member's name, and a second line.
function describe({type, value: event}) {
  const replayed = event.replayed ? " (replayed)" : "";
  if (type === "security") return [event.detail + replayed];
  if (type === "user") {
    return [`sent ${words(event.event)} ${event.name}${replayed}`,
      event.payload ?? `base64: ${event.payload_base64}`];
  }
  const by = ["suspected", "died"].includes(event.event) ? "reported by" : "by";
  return [(PHRASES[event.event] ?? words(event.event)) +
    (event.by.length ? ` (${by} ${nameList(event.by)})` : ""), event.detail];
}

export function fetchEvents(slot, filter) {
  const query = new URLSearchParams(Object.entries(filter).filter(([, value]) => value));
  return resource(slot, `api/events?${query}`, lastEvent());
}

// `result` comes from fetchEvents(). A brief list shortens each event to two lines.
export function eventList({data, error}, whenEmpty, isBrief = true) {
  if (!data) return error ? empty("Cannot read the events", sentence(error)) : empty("Loading…");
  const warning = Boolean(error) && outdatedBanner(error);
  if (!data.events.length) return [warning, empty(whenEmpty)];
  return [warning, h("ol.events", {class: isBrief && "brief"}, data.events.map((entry) => {
    const {t, member, event} = entry.value;
    const [text, detail] = describe(entry);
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
  const pause = before ? "" : events.length && events[0].id + 1;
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
