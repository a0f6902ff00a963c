// The state of the cluster at a glance, and what needs attention.

import {attention, clusterVerdict, isPartitioned, membershipViews, nodeLevel} from "./assess.js";
import {byLevel, inState, namesOf, nextExpiry, services} from "./levels.js";
import {history, lineChart} from "./charts.js";
import {h} from "./dom.js";
import {NONE, count, date, duration, nameList, plural} from "./format.js";
import {href} from "./router.js";
import {members, nodes, now, outage, part, partError} from "./store.js";
import {eventList, fetchEvents} from "./view-events.js";
import {rotationState} from "./view-keys.js";
import {badge, card, columns, facts, icon, memberLink, mono, moreLink, muted, note, outdated,
  page, problemList, stateLevel, tile, withCode} from "./widgets.js";

const GROUP_NAMES_MAX = 16;

function group({key, title, names, levelOf, link}) {
  const more = names.length - GROUP_NAMES_MAX;
  return h("div.group", {key}, h("h3", {}, title),
    h("div.chips", {}, names.slice(0, GROUP_NAMES_MAX).map((name) =>
      h("a.badge", {key: name, class: levelOf(name), href: href("members", name)},
        icon(levelOf(name)), name)),
    more > 0 && h("a.badge.unknown", {href: link}, `+${count(more)}`)));
}

// The members in groups: the sides of a partition if several nodes are monitored, else by state.
function memberMap() {
  const sides = isPartitioned();
  const groups = sides ?
    membershipViews().map(({observers, alive}) => group({
      key: observers[0],
      title: `${nameList(observers)} ${observers.length > 1 ? "see" : "sees"}`,
      names: alive, levelOf: () => "ok", link: href("members")})) :
    [["alive", "Alive"], ["suspect", "Suspect"], ["dead", "Dead"]]
      .filter(([state]) => inState(state).length).map(([state, title]) => group({
        key: state,
        title: `${title} · ${count(inState(state).length)}`, names: namesOf(inState(state)),
        levelOf: () => stateLevel(state), link: href("members", "", {state})}));
  const isSplit = sides || clusterVerdict().isSplit;
  return h("div.map", {class: isSplit && "split"}, groups);
}

function hero() {
  const {level, title, detail} = clusterVerdict();
  const silent = nodes.slice(1).filter((node) => node?.trouble);
  return h("section.card.hero", {id: "cluster", class: level},
    h("div.verdict", {}, icon(level),
      h("div", {}, h("span.label", {}, "Cluster"), h("h2", {}, title),
        h("p", {}, withCode(detail)))),
    members().length > 0 && !outage() && !partError("members") && memberMap(),
    silent.length > 0 && note(`${plural(silent.length, "other monitored node")} did not answer.`));
}

function membersTile() {
  const [alive, suspect, dead, left] =
    ["alive", "suspect", "dead", "left"].map((state) => inState(state).length);
  const others = Object.entries({dead, suspect, left}).filter(([, number]) => number)
    .map(([state, number]) => `${count(number)} ${state}`).join(", ");
  const known = part("members");
  return tile({label: "Members alive", link: href("members"),
    value: known ? [count(alive), muted(` / ${count(alive + suspect + dead)}`)] : NONE,
    level: dead ? "critical" : suspect && "warning", detail: known && (others || "None down")});
}

function servicesTile() {
  const list = services();
  const base = {label: "Services healthy", link: href("services"), value: NONE};
  if (partError("services")?.unsupported) return tile({...base, detail: "Not supported"});
  if (!list) return tile({...base, detail: "Unknown"});
  if (!list.length) return tile({...base, detail: "None registered"});
  const failed = list.reduce((sum, service) => sum + service.failed, 0);
  const served = list.reduce((sum, service) => sum + service.served, 0);
  return tile({...base, level: list.toSorted(byLevel)[0].level,
    value: [list.filter((service) => service.level === "ok").length, muted(` / ${list.length}`)],
    detail: failed ? `${plural(failed, "instance")} down` :
      `${plural(served, "instance")} served`});
}

function keyTile() {
  const keys = part("keys");
  const since = keys?.active?.activated_at;
  const rotation = keys && rotationState(keys);
  return tile({label: "Key age", link: href("keys"), level: rotation?.level,
    value: since ? duration((now() - Date.parse(since)) / 1000) : NONE, detail: rotation?.text});
}

function expiryTile() {
  const first = nextExpiry();
  return tile({label: "Next certificate expiry", link: href("keys"), level: first?.level,
    value: first?.text ?? NONE, detail: first && `${first.name}, ${date(first.end)}`});
}

function nodeCard() {
  const status = part("status");
  if (!status) return null;
  return card({id: "node", title: "This node",
    aside: badge(nodeLevel(), outage() ? "unknown" : status.health)},
  facts([
    ["Name", memberLink(status.node)],
    ["Address", mono(status.advertised.join(" "))],
    ["Version", status.version],
    ["Uptime", duration(status.up_s)],
    ["Database", status.store.ok ? "available" : badge("warning", status.store.code)],
    ["Members that agree on the list", status.views.known ?
      `${count(status.views.agree)} of ${count(status.views.known)}` : NONE]]));
}

export function overviewView() {
  const problems = attention();
  const urgent = problems.filter((problem) => problem.level !== "info");
  return page({title: "Overview", cli: "sotto status"},
    outdated("members") || outdated("keys"),
    hero(),
    h("div.tiles", {}, membersTile(), servicesTile(), keyTile(), expiryTile()),
    problems.length > 0 && card(
      {id: "attention", title: urgent.length ? "Needs attention" : "Notes"}, problemList(problems)),
    columns(
      card({id: "recent", title: "Recent events", aside: moreLink(href("events"), "All events")},
        eventList(fetchEvents("recent", {limit: 10}), "No events")),
      h("div.stack", {}, nodeCard(),
        card({title: "Members over time", aside: moreLink(href("network"), "Timeline")},
          lineChart("The number of members in each state", history(), [["alive", "alive", "ok"],
            ["suspect", "suspect", "warning dotted"], ["dead", "dead", "critical dashed"]],
          {isStepped: true})))));
}
