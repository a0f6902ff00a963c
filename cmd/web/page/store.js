// The data from sotto-web: the parts that its stream pushes, and the resources that a view fetches.

import {compareText} from "./format.js";

const PARTS = ["status", "trouble", "errors", "members", "services", "keys", "key_history",
  "certificates", "reach_summary", "last_event", "leases", "vips"];
// sotto-web sends a new status or a new error within 8 s, even if sottod hangs.
const STREAM_SILENT_MS = 10000;
const STATUS_SILENT_MS = 12000;
const RETRY_MS = 3000;
const LOGOUT_WAIT_MS = 60000;
const REFETCH_MS = 1000;
const HIDDEN_POLL_MS = 30000;
const REACH_AGE_MAX_S = 60;
const LEASES_AGE_MAX_S = 10;
const SERVICE_LOST = {title: "No connection to sotto-web", command: "systemctl status sotto-web"};
const DASHBOARD_LOST = {title: "No connection to sotto dashboard", command: "sotto dashboard",
  detail: "The command has stopped, or its port is no longer forwarded. " +
    "If it has stopped, run it again and open the new link."};

// For each monitored node, its parts by name. The views show the first node.
export const nodes = [{}];
const resources = new Map();
let stream = null;
let openedAt = 0;
let receivedAt = 0;
let hiddenAt = null;  // by the daemon's clock; null while the tab is visible
let isLost = false;
let logoutAt = 0;
let onChange = () => {};

export const part = (name) => nodes[0][name]?.data;
export const partError = (name) => nodes[0].errors?.[name];
export const members = () => part("members") ?? [];
export const isLiving = (member) => member.state === "alive" || member.state === "suspect";
export const session = () => resource("session", "api/session").data;
export const lastEvent = () => `${openedAt}:${nodes[0].last_event}`;

// The daemon's clock, which can differ from the browser's.
export function now() {
  const {status, trouble, heardAt} = nodes[0];
  return status && !trouble ? Date.parse(status.as_of) + Date.now() - heardAt : Date.now();
}

// The age of a part that is polled only for visible tabs. A hidden tab keeps the result that it had.
const secondsSince = (asOf) => Math.max(0, (hiddenAt ?? now()) - Date.parse(asOf)) / 1000;

// The result of the reachability test, or null if it is old.
export function reachSummary() {
  const reach = nodes[0].reach_summary;
  return reach && secondsSince(reach.as_of) < REACH_AGE_MAX_S ? reach : null;
}

// The locks and their voters, with their age in `age_s`. Null unless the data is current, because
// a lock can move within seconds.
export function currentLocks() {
  const {leases} = nodes[0];
  if (!leases || outage() || partError("leases")) return null;
  const age = secondsSince(leases.as_of);
  return age < LEASES_AGE_MAX_S ? {...leases.data, as_of: leases.as_of, age_s: age} : null;
}

// The virtual IP addresses of the cluster. Null unless the data is current.
export function currentVips() {
  const {vips} = nodes[0];
  if (!vips || outage() || partError("vips")) return null;
  return secondsSince(vips.as_of) < LEASES_AGE_MAX_S ? vips.data : null;
}

// Why a node's data is out of date, or null if it is current.
export function outage(node = nodes[0]) {
  if (isLost) return session()?.is_dashboard ? DASHBOARD_LOST : SERVICE_LOST;
  const command = "sotto status";
  const title = "No updates from the node";
  if (node.trouble) return {title, detail: node.trouble.message, command};
  const silentMs = Date.now() - Math.max(node.heardAt ?? 0, openedAt);
  return stream && silentMs > STATUS_SILENT_MS ? {title, command} : null;
}

// Returns {data, error, isCurrent} of `url`, and fetches it again when `stamp` changes. A slot
// holds one resource. Until a new `url` has loaded, `data` is that of the previous one.
export function resource(slot, url, stamp) {
  if (!resources.has(slot)) resources.set(slot, {});
  const entry = resources.get(slot);
  const age = Date.now() - entry.loadedAt;
  const isDue = entry.error ? age > RETRY_MS : entry.stamp !== stamp && age > REFETCH_MS;
  if (!entry.isLoading && (entry.url !== url || isDue)) load(entry, url, stamp);
  return {data: entry.data, error: entry.error, isCurrent: entry.url === url};
}

// A stamp for resource() that changes every `seconds`.
export const every = (seconds) => Math.floor(Date.now() / 1000 / seconds);

async function load(entry, url, stamp) {
  entry.isLoading = true;
  try {
    const response = await fetch(url, {signal: AbortSignal.timeout(20000)});
    if (!response.ok) throw new Error(await response.text());
    Object.assign(entry, {data: await response.json(), error: null});
  } catch (error) {
    entry.error = error.message;
    if (entry.url !== url) entry.data = undefined;
  }
  Object.assign(entry, {url, stamp, loadedAt: Date.now(), isLoading: false});
  onChange();
}

function onPart(message) {
  const {node: number, part: name, value} = JSON.parse(message.data);
  const node = (nodes[number] ??= {});
  receivedAt = Date.now();
  if (name === "status") node.heardAt = Date.now();
  if (name === "members") {
    value.data.sort((a, b) => compareText(a.name, b.name));
    for (const member of value.data) member.since = Date.parse(value.as_of) - member.since_s * 1000;
  }
  node[name] = value;
  onChange();
}

// A logout ends the session before its answer arrives. A reload would then cancel the request.
export function onLogOut() {
  logoutAt = Date.now();
}

async function onStreamError() {
  disconnect();
  isLost = true;
  onChange();
  const response = await fetch("api/session").catch(() => null);
  const isLoggingOut = Date.now() - logoutAt < LOGOUT_WAIT_MS;
  const isRefused = [401, 403].includes(response?.status);  // the session or the access has ended
  if (isRefused && !isLoggingOut) location.reload();
  else setTimeout(connect, RETRY_MS);
}

function connect() {
  if (stream) return;
  stream = new EventSource(`api/stream?parts=${PARTS}${document.hidden ? "&background=1" : ""}`);
  openedAt = Date.now();
  stream.addEventListener("open", () => { isLost = false; });
  stream.addEventListener("part", onPart);
  stream.addEventListener("error", onStreamError);
}

function disconnect() {
  stream?.close();
  stream = null;
}

// The browser reports no error if sotto-web hangs, or if the network drops the connection silently.
// The stream is also silent while sottod is down, because the error does not change.
function replaceSilentStream() {
  if (!stream || Date.now() - Math.max(receivedAt, openedAt) < STREAM_SILENT_MS) return;
  isLost ||= !nodes[0].trouble;
  disconnect();
  connect();
}

export function start(listener) {
  onChange = listener;
  // A browser opens six connections to a server at most. A hidden tab therefore connects only
  // briefly, to keep its title up to date.
  const releaseSoon = () => setTimeout(() => document.hidden && disconnect(), 2000);
  const refresh = () => {
    connect();
    releaseSoon();
  };
  const onVisibilityChange = () => {
    hiddenAt = document.hidden ? now() : null;
    if (!document.hidden) disconnect();  // a background stream does not start the test
    refresh();
  };
  onVisibilityChange();
  document.addEventListener("visibilitychange", onVisibilityChange);
  setInterval(() => document.hidden && refresh(), HIDDEN_POLL_MS);
  setInterval(replaceSilentStream, 1000);
}
