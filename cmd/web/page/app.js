// The page of sotto-web. All that members say is text here, never markup.
"use strict";

const SPAN_MIN_MS = 60 * 1000;
const SPAN_MAX_MS = 15 * 60 * 1000;
const STALE_MS = 6000;
const EVENTS_MAX = 500;
const POINTS_MAX = 300;
const STATES = {alive: "●", suspect: "◐", dead: "✕", left: "○", forgotten: "·"};
const HEARD = {udp: "●", tcp: "◐", nothing: "✕", not_asked: "·"};
const HEARD_WORDS = {udp: "UDP", tcp: "TCP only", nothing: "unreachable", not_asked: "not tested"};
// What an event makes of a member's state.
const TURNS = {joined: "alive", updated: "alive", refuted: "alive", suspected: "suspect", died: "dead",
               left: "left", forgotten: "forgotten"};

const nodes = [];
const changes = [];
let paused = false;

const byId = (id) => document.getElementById(id);

function element(tag, text, className) {
  const made = document.createElement(tag);
  if (text !== undefined) made.textContent = text;
  if (className) made.className = className;
  return made;
}

function fill(parent, children) {
  parent.replaceChildren(...children);
}

function span(seconds) {
  if (seconds === null || seconds === undefined) return "–";
  if (seconds < 0.001) return (seconds * 1e6).toFixed(0) + " µs";
  if (seconds < 1) return (seconds * 1000).toFixed(1) + " ms";
  const units = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]];
  const [size, unit] = units.find(([size]) => seconds >= size);
  return Math.floor(seconds / size) + " " + unit;
}

function clock(time) {
  return new Date(time).toLocaleTimeString([], {hour12: false});
}

// A node that has not told its status lately: what is known of it is old.
function isSilent(node) {
  return Boolean(node.trouble) || Date.now() - node.heardAt > STALE_MS;
}

// ---- members ------------------------------------------------------------------------------------

function membersOf(node) {
  return node && node.members ? node.members.data : [];
}

function showMembers() {
  const filter = byId("member-filter").value.toLowerCase();
  const members = membersOf(nodes[0]);
  const rows = members.filter((member) => JSON.stringify(
    [member.name, member.state, member.tags, member.addresses]).toLowerCase().includes(filter));
  byId("member-count").textContent = members.filter((member) => member.state === "alive").length + " alive";
  fill(byId("members").tBodies[0], rows.map((member) => {
    const row = element("tr");
    row.dataset.name = member.name;
    row.dataset.state = member.state;
    const state = (STATES[member.state] || "?") + " " + member.state +
      (member.dies_in_s ? ", will be declared dead in " + span(member.dies_in_s) : "");
    const tags = Object.entries(member.tags || {}).map(([key, value]) => key + "=" + value).join(" ");
    const end = member.certificate_not_after;
    row.append(element("td", member.name + (member.self ? " *" : "")), element("td", state, member.state),
               element("td", span(member.since_s)), element("td", span(member.rtt_s)),
               element("td", (member.addresses || []).join(" ")), element("td", tags),
               element("td", end ? end.slice(0, 10) : "–"));
    return row;
  }));
}

function showViews() {
  const groups = new Map();
  nodes.forEach((node, number) => {
    if (!node.status && !node.trouble) return;
    const key = isSilent(node) ? "" :
      membersOf(node).filter((member) => member.state === "alive").map((member) => member.name).sort().join(", ");
    groups.set(key, [...(groups.get(key) || []), node.status ? node.status.observer : "node " + (number + 1)]);
  });
  byId("views").hidden = nodes.length < 2;
  fill(byId("view-groups"), [...groups].map(([alive, observers]) =>
    element("p", observers.join(", ") + (!alive ? ": not responding" : (observers.length > 1 ? " see " : " sees ") + alive),
            alive ? "group" : "silent")));
}

// ---- lanes --------------------------------------------------------------------------------------

// From the first thing that this node has seen, as far as that is a useful length.
function laneSpan(now) {
  const first = changes.length ? Date.parse(changes[0].t) : now;
  return Math.min(SPAN_MAX_MS, Math.max(SPAN_MIN_MS, now - first));
}

function lanePieces(member, now, begin) {
  const own = changes.filter((change) => change.member === member.name && TURNS[change.event]);
  const pieces = [];
  let from = begin;
  // Who was suspected, or left, was alive before.
  let state = own.length && own[0].event !== "joined" ? "alive" : null;
  for (const change of own) {
    const at = Date.parse(change.t);
    if (at > begin && state) pieces.push([from, at, state]);
    from = Math.max(at, begin);
    state = TURNS[change.event];
  }
  if (!state) from = Math.max(begin, now - member.since_s * 1000);
  pieces.push([from, now, member.state]);
  return pieces;
}

function showLanes() {
  const now = Date.now();
  const length = laneSpan(now);
  byId("lane-span").textContent = "Timeline, last " + span(length / 1000);
  const space = "http://www.w3.org/2000/svg";
  fill(byId("lanes"), membersOf(nodes[0]).slice(0, 100).map((member) => {
    const lane = element("div", undefined, "lane");
    const drawing = document.createElementNS(space, "svg");
    drawing.setAttribute("viewBox", "0 0 900 14");
    drawing.setAttribute("preserveAspectRatio", "none");
    drawing.setAttribute("role", "img");
    drawing.setAttribute("aria-label", member.name + " is " + member.state);
    for (const [from, to, state] of lanePieces(member, now, now - length)) {
      const piece = document.createElementNS(space, "rect");
      piece.setAttribute("x", 900 * (from - now + length) / length);
      piece.setAttribute("width", Math.max(1, 900 * (to - from) / length));
      piece.setAttribute("y", state === "suspect" ? 4 : 1);
      piece.setAttribute("height", state === "suspect" ? 6 : 12);
      piece.setAttribute("class", state);
      drawing.append(piece);
    }
    lane.append(element("span", member.name), drawing);
    return lane;
  }));
}

// ---- who hears whom -----------------------------------------------------------------------------

function showReach() {
  const reach = nodes[0] && nodes[0].reach && nodes[0].reach.data;
  if (!reach) return;
  const names = reach.members.slice(0, 40);
  const head = element("tr");
  head.append(element("th"), ...names.map((name) => element("th", name)));
  const rows = names.map((from) => {
    const row = element("tr");
    row.append(element("th", from));
    for (const to of names) {
      const how = from === to ? "" : (reach.rows[from] || {})[to] || "not_asked";
      const cell = element("td", HEARD[how] || "", how);
      if (how) cell.title = from + " → " + to + ": " + (HEARD_WORDS[how] || how);
      row.append(cell);
    }
    return row;
  });
  fill(byId("reach"), [head, ...rows]);
  fill(byId("findings"), reach.findings.map((finding) => element("li", finding.text)));
}

// ---- keys ---------------------------------------------------------------------------------------

function showKeys() {
  const keys = nodes[0] && nodes[0].keys && nodes[0].keys.data;
  if (!keys) return;
  const active = keys.active || {};
  const day = (time) => new Date(time).toLocaleString([], {hour12: false});
  const next = keys.next;
  const members = keys.members || [];
  let text = active.id ? "Active key: " + active.id + (active.algorithm ? ", " + active.algorithm : "") : "No active key";
  if (active.activated_at) text += ", since " + day(active.activated_at);
  const progress = byId("key-progress");
  progress.hidden = !next;
  if (next) {
    const ready = members.filter((member) => member.held >= next.generation).length;
    text += ". New key " + next.id + " is installed on " + ready + " of " + members.length + " members";
    progress.value = members.length ? ready / members.length : 0;
  }
  for (const old of keys.retiring || []) {
    text += ". Old key " + old.id + " is still accepted" + (old.retire_at ? " until " + day(old.retire_at) : "");
  }
  if (keys.blocked && keys.blocked.message) text += ". " + keys.blocked.message;
  byId("key-state").textContent = text;
  fill(byId("keys").tBodies[0], members.map((member) => {
    const row = element("tr");
    row.append(element("td", member.name), element("td", member.held_id || member.held || "–"),
               element("td", member.sealing_id || member.sealing || "–"),
               element("td", member.trouble || (member.living ? "" : member.state || "not a current member")));
    return row;
  }));
}

// ---- charts -------------------------------------------------------------------------------------

const charts = {};
let lastFrames = null;

// As the page is, light or dark.
function colour(drawn) {
  const style = getComputedStyle(document.body);
  const of = (name) => style.getPropertyValue(name).trim();
  drawn.data.datasets.forEach((set, i) => { set.borderColor = of(["--good", "--link", "--bad"][i]); });
  for (const scale of Object.values(drawn.options.scales)) {
    scale.ticks.color = of("--faint");
    scale.grid.color = of("--line");
  }
  drawn.options.plugins.legend.labels.color = of("--faint");
  drawn.update("none");
}

function chart(id, names) {
  const drawn = new Chart(byId(id), {
    type: "line",
    data: {labels: [], datasets: names.map((label, i) => ({
      label, data: [], borderDash: [[], [6, 3], [2, 2]][i], pointRadius: 0, borderWidth: 2}))},
    options: {animation: false, responsive: true, plugins: {legend: {labels: {}}},
              scales: {x: {ticks: {maxTicksLimit: 5}, grid: {}}, y: {beginAtZero: true, ticks: {}, grid: {}}}},
  });
  colour(drawn);
  return drawn;
}

function point(id, values) {
  const data = charts[id].data;
  data.labels.push(clock(Date.now()));
  values.forEach((value, i) => data.datasets[i].data.push(value));
  if (data.labels.length > POINTS_MAX) {
    data.labels.shift();
    data.datasets.forEach((set) => set.data.shift());
  }
  charts[id].update("none");
}

function showTraffic() {
  const status = nodes[0].status;
  const frames = status.data.frames;
  const dropped = Object.entries(frames.dropped).filter(([, count]) => count > 0);
  const sum = dropped.reduce((total, [, count]) => total + count, 0);
  const at = Date.parse(status.as_of);
  if (lastFrames && at > lastFrames.at) {
    const rate = (now, before) => Math.max(0, (now - before) * 1000 / (at - lastFrames.at));
    point("traffic", [rate(frames.received, lastFrames.received), rate(frames.sent, lastFrames.sent),
                      rate(sum, lastFrames.sum)]);
    const trips = membersOf(nodes[0]).map((member) => member.rtt_s).filter((rtt) => rtt).sort((a, b) => a - b);
    if (trips.length) point("trips", [trips[trips.length >> 1] * 1000, trips[trips.length - 1] * 1000]);
  }
  lastFrames = {at, sum, received: frames.received, sent: frames.sent};
  byId("drops").textContent = sum ? "Dropped since sottod started: " +
    dropped.map(([reason, count]) => count + " " + reason.replaceAll("_", " ")).join(", ") : "No packets dropped.";
}

// ---- head and events ----------------------------------------------------------------------------

function showHealth() {
  const node = nodes[0];
  const health = byId("health");
  if (!node || !node.status) {
    if (node && node.trouble) health.textContent = "Cannot connect to sottod: " + node.trouble.message;
    return;
  }
  const data = node.status.data;
  byId("cluster").textContent = data.cluster;
  const stale = isSilent(node);
  const lost = membersOf(node).filter((member) => member.state === "dead").map((member) => member.name);
  document.title = data.cluster + ": " + data.health + (lost.length ? ", " + lost.length + " dead" : "");
  document.body.classList.toggle("stale", stale);
  health.className = stale ? "gone" : lost.length && data.health === "healthy" ? "warning" : data.health;
  health.textContent = stale ? "No updates from sottod since " + clock(node.status.as_of) :
    data.health.toUpperCase() + ", as reported by " + data.node +
    (lost.length ? "; dead members: " + lost.slice(0, 5).join(", ") + (lost.length > 5 ? "…" : "") : "");
  fill(byId("notes"), (data.notes || []).filter((note) => note.level !== "note").map((note) =>
    element("li", note.code + ": " + note.text, note.level === "red" ? "dead" : "suspect")));
}

function changeText(change) {
  if (change.replayed) return changeText({...change, replayed: false}) + " (replayed)";
  // sottod describes its own admission and eviction events. Other user events have no detail.
  if (change.event === "user_event" && change.detail) return change.member + " " + change.detail;
  let text = change.member + " " + change.event.replaceAll("_", " ");
  const by = ["suspected", "died"].includes(change.event) ? " (reported by " : " (by ";
  if (change.by && change.by.length) text += by + change.by.join(", ") + ")";
  if (change.name) text += " " + change.name + " " + (change.payload || "");
  if (change.detail) text += ": " + change.detail;
  return text;
}

function showEvents() {
  if (paused) return;
  const filter = byId("event-filter").value.toLowerCase();
  const shown = changes.filter((change) => changeText(change).toLowerCase().includes(filter));
  fill(byId("events"), shown.slice(-200).reverse().map((change) => {
    const row = element("li");
    row.append(element("time", clock(change.t)), changeText(change));
    return row;
  }));
}

// ---- what comes ---------------------------------------------------------------------------------

const SHOWS = {status: [showHealth, showTraffic], trouble: [showHealth, showViews], members: [showMembers, showLanes, showViews, showHealth],
               keys: [showKeys], reach: [showReach]};

function start() {
  charts.traffic = chart("traffic", ["received", "sent", "dropped"]);
  charts.trips = chart("trips", ["median (ms)", "maximum (ms)"]);
  connect();
  byId("member-filter").addEventListener("input", showMembers);
  byId("event-filter").addEventListener("input", showEvents);
  byId("pause").addEventListener("click", () => {
    paused = !paused;
    byId("pause").setAttribute("aria-pressed", String(paused));
    byId("pause").textContent = paused ? "Resume" : "Pause";
    showEvents();
  });
  setInterval(() => { showHealth(); showLanes(); showViews(); }, 2000);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => Object.values(charts).forEach(colour));
}

function connect() {
  const stream = new EventSource("api/stream");
  stream.addEventListener("part", (message) => {
    const {node, part, value} = JSON.parse(message.data);
    nodes[node] = nodes[node] || {};
    if (part === "status") nodes[node].heardAt = Date.now();
    nodes[node][part] = value;
    if (node === 0) (SHOWS[part] || []).forEach((show) => show());
    else showViews();
  });
  stream.addEventListener("change", (message) => {
    changes.push(JSON.parse(message.data).value);
    if (changes.length > EVENTS_MAX * 4) changes.splice(0, EVENTS_MAX);
    showEvents();
  });
  // A new connection tells everything again.
  stream.addEventListener("open", () => changes.splice(0));
  // Where the server was away, or had no room, the browser itself does not try again.
  stream.addEventListener("error", async () => {
    if (stream.readyState !== EventSource.CLOSED) return;
    const answer = await fetch("api/state", {method: "HEAD"}).catch(() => null);
    if (answer && answer.status === 401) location.reload();  // the session has ended
    else setTimeout(connect, 5000);
  });
}

start();
