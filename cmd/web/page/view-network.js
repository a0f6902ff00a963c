// The membership timeline, the reachability matrix, and the traffic charts.

import {history, lineChart, rangeChoice, timeline} from "./charts.js";
import {inState, namesOf} from "./levels.js";
import {h} from "./dom.js";
import {clock, compareText, count, nameList, plural, sentence, words} from "./format.js";
import {lastEvent, members, nodes, outage, part, partError, reachSummary, resource}
  from "./store.js";
import {card, columns, memberLink, missing, muted, note, outdated, page, problemList}
  from "./widgets.js";

// The symbol, the level and the description of a path.
const PATHS = new Map([
  ["udp", ["●", "ok", "UDP"]], ["tcp", ["◐", "warning", "TCP only"]],
  ["nothing", ["✕", "critical", "unreachable"]], ["not_asked", ["?", "unknown", "no result"]]]);
const DEAD_SHOWN_MAX = 8;

// Dead members take no part in the test. They are listed too, so that a partition is visible.
function matrix({members: tested, rows}) {
  const dead = namesOf(inState("dead"));
  const untested = dead.filter((name) => !tested.includes(name));
  const names = [...tested.toSorted(compareText), ...untested.slice(0, DEAD_SHOWN_MAX)];
  const results = new Map(Object.entries(rows).map(([from, row]) =>
    [from, new Map(Object.entries(row))]));
  const cell = (from, to) => {
    if (from === to) return h("td.self");
    let [symbol, level, text] = PATHS.get(results.get(from)?.get(to)) ?? PATHS.get("not_asked");
    // A member has a row only if its list of live members is the same as this node's. A member
    // that died after the test still has its old results.
    if (dead.includes(from)) [symbol, level, text] = PATHS.get("not_asked");
    else if (dead.includes(to) && results.has(from)) {
      [symbol, level, text] = ["✕", "critical", "declared dead"];
    }
    const title = `${from} to ${to}: ${text}`;
    return h("td", {class: level, title, "aria-label": title}, symbol);
  };
  const isDense = names.length > 6 || names.some((name) => name.length > 5);
  return h("div.scroll", {role: "region", "aria-label": "Reachability matrix", tabindex: 0},
    h("table.matrix", {class: isDense && "dense"},
      h("tr", {}, h("td.corner", {}, "from ↓ to →"),
        names.map((name) => h("th", {scope: "col"}, h("span", {}, name)))),
      names.map((from) => h("tr", {key: from}, h("th", {scope: "row"}, memberLink(from)),
        names.map((to) => cell(from, to))))));
}

function reachFindings(reach) {
  const {silent, differs, findings} = reach.data;
  const dead = namesOf(inState("dead"));
  const problems = [
    dead.length && {level: "critical", title: `${plural(dead.length, "dead member")} not tested`,
      detail: nameList(dead, 8)},
    reach.silent && {level: "warning", title: `${plural(reach.silent, "member")} did not answer`,
      detail: nameList(silent, 8)},
    differs.length && {level: "info", title: "Different member list", detail: nameList(differs, 8)},
    ...findings.map(({from, to, what, text, fix}) => ({
      level: what === "nothing" ? "critical" : "warning",
      title: `${from === "*" ? "Every member" : from} to ${to}`,
      detail: `${sentence(text.replace(`${from} -> ${to}: `, ""))}. Next step: ${fix}`})),
  ].filter(Boolean);
  if (!problems.length) {
    problems.push({level: "ok", title: "No faults found",
      detail: `${plural(reach.udp, "path")} tested. Each works over UDP.`});
  }
  return problemList(problems, 5);
}

function reachCard() {
  // An old result is shown only below a banner that says so.
  const reach = outage() || partError("reach") ? nodes[0].reach_summary : reachSummary();
  const absent = missing("reach", "reachability", Boolean(reach));
  if (absent) return card({id: "reach", title: "Reachability"}, absent);
  const shown = reach.data.members.length;
  return card({id: "reach", title: "Reachability", aside: muted(`tested at ${clock(reach.as_of)}`)},
    outdated("reach", true),
    h("div.reach", {},
      h("div", {}, matrix(reach.data),
        h("div.legend", {}, [...PATHS.values()].map(([symbol, level, text]) =>
          h("span", {}, h("b.level", {class: level}, symbol), text)))),
      reachFindings(reach)),
    shown < reach.members && note(`The matrix shows ${shown} of ${count(reach.members)} members. ` +
      "Members with faults are chosen first."));
}

function dropsNote() {
  const drops = Object.entries(part("status")?.frames.dropped ?? {}).filter(([, number]) => number);
  return drops.length > 0 && note("Dropped since the node started: ",
    drops.map(([reason, number]) => `${count(number)} ${words(reason)}`).join(", "));
}

export function networkView() {
  const changes = resource("timeline", "api/timeline", lastEvent()).data?.changes ?? [];
  return page({title: "Network", cli: "sotto reach"},
    card({id: "timeline", title: "Timeline", aside: rangeChoice()},
      missing("members", "members") ?? timeline(members(), changes)),
    reachCard(),
    columns(
      card({id: "traffic", title: "Packets per second"},
        lineChart("Packets per second", history(), [["received", "received", "first"],
          ["sent", "sent", "second thin"], ["dropped", "dropped", "critical dashed"]]),
        dropsNote()),
      card({id: "trips", title: "Round-trip time"},
        lineChart("Round-trip time to the other members", history(),
          [["rtt_median_ms", "median", "first"], ["rtt_max_ms", "maximum", "second thin"]],
          {unit: " ms"}))));
}
