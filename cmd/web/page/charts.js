// Line charts and the membership timeline, drawn as SVG that stretches to its container.

import {h} from "./dom.js";
import {NONE, clock, duration, rounded} from "./format.js";
import {route} from "./router.js";
import {every, now, outage, part, resource} from "./store.js";
import {choice, empty, memberLink, muted, paginate} from "./widgets.js";

const WIDTH = 1000;
const HEIGHT = 100;
const RANGE_MINUTES = new Map([["5m", 5], ["15m", 15]]);
const SPAN_MIN_MS = 60000;
const GAP_MS = 20000;  // a longer distance between two samples means that sottod did not answer
const LANES_MAX = 20;
// The state of a member before and after each event.
const TRANSITIONS = {
  joined: [null, "alive"], returned: ["dead", "alive"], updated: ["alive", "alive"],
  suspected: ["alive", "suspect"], refuted: ["suspect", "alive"], died: ["alive", "dead"],
  left: ["alive", "left"], forgotten: ["dead", "left"], reaped: [null, null],
};
// The height of a bar shows the state, as its colour does.
const BAR_HEIGHTS = {alive: 30, suspect: 64, dead: 100, left: 10, gap: 100};

let pointer = null;  // the position of the mouse in any chart, from 0 to 1

export const rangeChoice = () =>
  choice("Time range", "range", [["5m", "5 min"], ["15m", "15 min"], ["", "1 hour"]]);

export function history(member = "") {
  const {data, isCurrent} =
    resource(`history${Boolean(member)}`, `api/history?${new URLSearchParams({member})}`, every(5));
  return isCurrent ? data : undefined;
}

// The selected range, without the time before the first data.
function timeWindow(first) {
  const end = now();
  const range = (RANGE_MINUTES.get(route().parameters.range) ?? 60) * 60000;
  const begin = end - Math.max(SPAN_MIN_MS, Math.min(range, end - first));
  const step = [15, 30, 60, 120, 300, 600, 900].find((s) => end - begin <= s * 5000) * 1000;
  const ticks = [];
  for (let time = Math.ceil(begin / step) * step; time < end; time += step) ticks.push(time);
  const x = (time) => (WIDTH * (Math.min(end, Math.max(begin, time)) - begin)) / (end - begin);
  return {begin, end, step, ticks, x};
}

function timeAxis({ticks, step, x}) {
  return h("svg.axis", {"aria-hidden": "true"},
    ticks.filter((time) => x(time) > 50 && x(time) < WIDTH - 50).map((time) =>
      h("text", {x: `${x(time) / 10}%`, y: 14}, clock(time).slice(0, step < 60000 ? 8 : 5))));
}

function drawing(attributes, ...content) {
  return h("svg", {viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img",
    ...attributes}, content);
}

const verticalLines = ({ticks, x}) => ticks.map((t) => `M${x(t).toFixed(1)} 0V${HEIGHT}`).join("");

// The smallest of 1, 2, 4, 6 and 10 times a power of ten that is at least `value`.
function axisTop(value) {
  const power = 10 ** Math.floor(Math.log10(value || 1));
  return [1, 2, 4, 6, 10].find((factor) => factor * power >= value) * power;
}

function linePath(times, values, indexes, x, top, isStepped) {
  let path = "";
  let previous = -Infinity;
  for (const i of indexes) {
    if (values[i] === null) continue;
    const [left, y] = [x(times[i]), HEIGHT * (1 - values[i] / top)].map((one) => one.toFixed(1));
    if (i !== previous + 1 || times[i] - times[previous] > GAP_MS) path += `M${left} ${y}h0`;
    else path += isStepped ? `H${left}V${y}` : `L${left} ${y}`;
    previous = i;
  }
  return path;
}

// `series` holds [field of `data`, label, style]. The legend shows the values under the mouse.
export function lineChart(label, data, series, {unit = "", isStepped = false} = {}) {
  if (!data || data.t.length < 2) {
    return empty("Collecting data", "sotto-web records a sample every 5 s and keeps one hour.");
  }
  const span = timeWindow(data.t[0]);
  const indexes = [...data.t.keys()].filter((i) => data.t[i] >= span.begin);
  const top = axisTop(Math.max(0, ...series.flatMap(([key]) => indexes.map((i) => data[key][i]))));
  const wanted = span.begin + (pointer ?? 1) * (span.end - span.begin);
  const at = indexes.findLast((i) => data.t[i] <= wanted && wanted - data.t[i] < GAP_MS);
  const follow = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    pointer = event.type === "pointerleave" ? null : (event.clientX - box.left) / box.width;
    dispatchEvent(new Event("redraw"));
  };
  const valueOf = (key) =>
    ((data[key][at] ?? null) === null ? NONE : rounded(data[key][at]) + unit);
  return h("div.chart", {},
    h("div.legend", {}, series.map(([key, name, style]) => h("span", {},
      h("svg.swatch", {"aria-hidden": "true"}, h("path.line", {class: style, d: "M1 6h18"})),
      name, h("b", {}, valueOf(key)))),
    pointer !== null && muted(clock(wanted))),
    h("div.scale", {"aria-hidden": "true"},
      [top, top / 2, 0].map((v) => h("span", {}, rounded(v) + unit))),
    drawing({class: "plot", "aria-label": label, onpointermove: follow, onpointerleave: follow},
      h("path.grid", {d: [0, 0.5, 1].map((y) => `M0 ${y * HEIGHT}H${WIDTH}`).join("")}),
      // A line that is always zero would only hide the axis.
      series.map(([key, , style]) => indexes.some((i) => data[key][i]) &&
        h("path.line", {class: style,
          d: linePath(data.t, data[key], indexes, span.x, top, isStepped)})),
      pointer !== null && h("path.cursor", {d: `M${pointer * WIDTH} 0V${HEIGHT}`})),
    timeAxis(span));
}

// The periods of a member as [from, to, state]. `changes` holds its [time, event] pairs.
// The observing node has no event for its own restart. It has been a member since `observedSince`.
function periodsOf(member, changes, observedSince, end) {
  if (member.self && !changes.length && member.state === "alive") {
    return [[Math.min(observedSince, member.since), end, "alive"]];
  }
  const periods = [];
  let from = changes.length ? 0 : member.since;
  let state = changes.length ? TRANSITIONS[changes[0][1]][0] : null;
  for (const [time, event] of changes) {
    periods.push([from, time, state]);
    [from, state] = [time, TRANSITIONS[event][1]];
  }
  // The last change can lack an event: sottod delays the return of a member that flaps.
  const current = member.state === "forgotten" ? "left" : member.state;
  const since = state === current ? from : Math.max(from, member.since);
  return [...periods, [from, since, since > from ? state : null], [since, end, current]];
}

// The periods in which sottod did not answer.
function gapsOf(end) {
  const times = history()?.t ?? [];
  const gaps = times.map((time, i) => [times[i - 1], time, "gap"])
    .filter(([from, to]) => to - from > GAP_MS);
  return outage() && times.length ? [...gaps, [times.at(-1), end, "gap"]] : gaps;
}

// One path for each state, so that a member that flaps adds no elements.
function bars(periods, {begin, x}) {
  return Object.entries(BAR_HEIGHTS).map(([state, height]) => {
    const d = periods.filter(([, to, its]) => its === state && to > begin).map(([from, to]) => {
      const width = Math.max(2, x(to) - x(from));
      const left = Math.min(x(from), WIDTH - width).toFixed(1);
      return `M${left} ${(HEIGHT - height) / 2}h${width.toFixed(1)}v${height}H${left}z`;
    }).join("");
    return d && h("path.bar", {class: state, d});
  });
}

// One lane for each member. The members whose failure is the most recent come first.
export function timeline(members, changes) {
  const byName = new Map(members.map((member) => [member.name, {member, own: [], failedAt: 0}]));
  const first =
    Math.min(changes.length ? Date.parse(changes[0][0]) : now(), history()?.t[0] ?? now());
  const span = timeWindow(Math.min(first, now() - (part("status")?.up_s ?? 0) * 1000));
  for (const [text, name, event] of changes) {
    const lane = byName.get(name);
    if (!lane || !TRANSITIONS[event]) continue;
    const time = Date.parse(text);
    lane.own.push([time, event]);
    if (time > span.begin && (event === "suspected" || event === "died")) lane.failedAt = time;
  }
  const rank = (lane) => (lane.member.state === "dead" ? span.end : lane.failedAt);
  const lanes = [...byName.values()];
  if (lanes.length > LANES_MAX) lanes.sort((a, b) => rank(b) - rank(a));
  const [shown, links] = paginate(lanes, "lanes", LANES_MAX);
  const gaps = gapsOf(span.end);
  const key = (state, text = state) => h("span", {},
    drawing({class: "swatch", "aria-hidden": "true"}, bars([[0, span.end, state]], span)), text);
  return [
    h("div.timeline", {},
      h("div.legend", {}, ["alive", "suspect", "dead", "left"].map((state) => key(state)),
        gaps.length > 0 && key("gap", "no data")),
      shown.map(({member, own}) => {
        const text = `${member.state} for ${duration((span.end - member.since) / 1000)}`;
        return h("div.lane", {key: member.name}, memberLink(member.name),
          drawing({"aria-label": `${member.name}: ${text}`},
            h("path.grid", {d: verticalLines(span)}),
            bars([...periodsOf(member, own, first, span.end), ...gaps], span)),
          muted(text));
      }),
      h("div.lane", {}, h("span"), timeAxis(span))),
    links];
}
