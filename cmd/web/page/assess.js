// The state of the cluster, and what needs attention. sottod decides what is a problem.

import {plural, sentence, splitMessage} from "./format.js";
import {NOTE_LEVELS, byLevel, inState, namesOf, nextExpiry, serviceProblem, services,
  suspectProblems} from "./levels.js";
import {href} from "./router.js";
import {nodes, outage, part, partError, reachSummary} from "./store.js";

const HEALTH_LEVELS = {healthy: "ok", warning: "warning", critical: "critical"};
// The parts that the verdict depends on: their subject, their view and their command.
const VERDICT_PARTS = {
  members: ["the member list", "members", "sotto members --all"],
  services: ["the services", "services", "sotto services"],
  leases: ["the locks", "locks", "sotto lock ls"],
  keys: ["the key status", "keys", "sotto keys status"],
  certificates: ["the certificates", "keys", "sotto certs"],
  reach: ["the reachability test", "network", "sotto reach"],
};
// The view that shows more about a finding, by its layer.
const LAYER_VIEWS = {network: "network", issuer: "keys", certificate: "keys", keys: "keys",
  locks: "locks", services: "services"};
const EXPIRY_CODES = ["CERT_EXPIRES_SOON", "CERT_EXPIRED", "RENEWAL_OVERDUE"];
const TOGETHER_MS = 30000;

export const nodeLevel = () => (outage() ? "unknown" : HEALTH_LEVELS[part("status")?.health]);

// The monitored nodes, grouped by the members that they see as alive.
export function membershipViews() {
  const views = new Map();
  for (const node of nodes) {
    if (!node?.status || !node.members || node.errors?.members || outage(node)) continue;
    const alive = namesOf(node.members.data.filter((member) => member.state === "alive"));
    const key = JSON.stringify(alive);
    if (!views.has(key)) views.set(key, {observers: [], alive});
    views.get(key).observers.push(node.status.observer);
  }
  return [...views.values()];
}

// Whether two running nodes each miss the other. One node cannot tell a partition from an outage.
export function isPartitioned() {
  const views = membershipViews();
  const misses = (a, b) => b.observers.some((name) => !a.alive.includes(name));
  return views.some((a) => views.some((b) => a !== b && misses(a, b) && misses(b, a)));
}

function failureHint(dead) {
  const times = dead.map((member) => member.since).sort((a, b) => a - b);
  return times.some((time, i) => i > 0 && time - times[i - 1] < TOGETHER_MS) ?
    " Several failed at the same time, which suggests a network partition." : "";
}

function membershipVerdict(status) {
  const [alive, suspect, dead] = ["alive", "suspect", "dead"].map(inState);
  const total = alive.length + suspect.length + dead.length;
  const lost = [dead.length && `${dead.length} dead`, suspect.length && `${suspect.length} suspect`]
    .filter(Boolean).join(", ");
  const reaches = `${status.node} sees ${alive.length} of ${plural(total, "member")} as alive.`;
  const verdict = (level, title, detail) =>
    ({level, title, detail, lost, isSplit: level === "critical"});
  if (findings().some(({code}) => code === "KEY_SPLIT")) {
    return verdict(status.health === "critical" ? "critical" : "warning", "Split by keys", reaches);
  }
  if (isPartitioned()) {
    return verdict("critical", "Partitioned", "Running members cannot reach each other.");
  }
  if (status.standing.isolated) {
    return verdict("critical", "Isolated", `${status.node} cannot reach any other member. ` +
      "The rest of the cluster may still be running.");
  }
  if (status.standing.minority) {
    return verdict("critical", "Partition or outage", `${reaches} It is on the minority side ` +
      "of a network partition, or most hosts are down.");
  }
  if (lost) return verdict("warning", "Degraded", reaches + failureHint(dead));
  return verdict("ok", "Healthy", total === 1 ? `${status.node} is the only member.` :
    `All ${plural(total, "member")} are alive.`);
}

// The state of the whole cluster: {level, title, detail, lost, isSplit}.
export function clusterVerdict() {
  const status = part("status");
  if (outage()) return {level: "unknown", title: "Unknown", detail: `${outage().title}.`};
  if (partError("members")) {
    return {level: "unknown", title: "Unknown", detail: "Cannot read the member list."};
  }
  if (!status || !part("members")) return {level: "unknown", title: "Connecting…", detail: ""};
  if (!status.findings) {
    return {level: "unknown", title: "Unknown", detail: "This node is too old. Upgrade sotto."};
  }
  const verdict = membershipVerdict(status);
  const [worst] = [...listedProblems(), ...pathProblems(), ...readProblems()]
    .filter((problem) => problem.level !== "info").sort(byLevel);
  if (worst && byLevel(worst, verdict) < 0) {
    return {...verdict, level: worst.level, detail: `${verdict.detail} ${worst.title}.`,
      title: verdict.level === "ok" ? "Needs attention" : verdict.title};
  }
  if (verdict.level !== "ok" || reachSummary()) return verdict;
  return {...verdict, detail: `${verdict.detail} The network paths are not tested yet.`};
}

const findings = () => part("status")?.findings ?? [];

function problemOf({code, level, text, members: names, subject, layer, cause, remedy, command}) {
  const view = (code !== "MEMBER_DEAD" && LAYER_VIEWS[layer]) || "members";
  const item = {members: names.length === 1 && names[0], services: subject}[view];
  const [first, rest] = splitMessage(text);
  const detail = [code + (cause ? `, follows from ${cause}` : ""), rest.replace(/\.$/, ""),
    remedy && `${remedy}:`].filter(Boolean).join(". ");
  return {code, layer, cause, command, view, level: NOTE_LEVELS[level], title: sentence(first),
    link: href(view, item || ""), key: `${code} ${text}`, detail};
}

// A program with a bare Node reports no finding about its own certificate.
function expiryProblems() {
  // A missing issuer explains every member's expiry.
  if (findings().some(({code, cause}) => code === "CERT_EXPIRES_SOON" && cause)) return [];
  const reported = findings().filter(({code}) => EXPIRY_CODES.includes(code))
    .flatMap((finding) => finding.members);
  const first = nextExpiry(new Set(reported));
  if (!first || first.level === "ok") return [];
  return [{level: first.level, link: href("keys"), command: "sotto certs",
    title: `The certificate of ${first.name} ` +
      (first.level === "critical" ? "has expired" : `expires in ${first.text}`)}];
}

const listedProblems = () => [...findings().map(problemOf), ...expiryProblems()];
const problemsIn = (view) => findings().map(problemOf)
  .filter((problem) => problem.view === view && problem.level !== "info");
export const keyProblems = () => problemsIn("keys");
export const lockProblems = () => problemsIn("locks");

// A failed request can hide a problem, so it is a problem itself. An outage has its own banner.
function readProblems() {
  if (outage()) return [];
  return Object.entries(VERDICT_PARTS)
    .filter(([name]) => partError(name) && !partError(name).unsupported)
    .map(([name, [subject, view, command]]) => ({level: "warning", title: `Cannot read ${subject}`,
      detail: sentence(partError(name).message), link: href(view), command}));
}

// The services whose instances were all drained, or whose members left. This can be intended.
function unservedNotes() {
  return (services() ?? []).filter((service) => !service.served && !service.failed)
    .map((service) => ({...serviceProblem(service), level: "info",
      title: `Service ${service.name} has no healthy instances`}));
}

// The result of the reachability test, unless a finding already gives the reason.
function pathProblems() {
  const reach = reachSummary();
  if (!reach?.findings || partError("reach") || problemsIn("network").length) return [];
  return [{level: "warning", link: href("network"), command: "sotto reach",
    title: `Faults on ${plural(reach.tcp + reach.nothing, "network path")}`,
    detail: reach.data.findings[0].text}];
}

// Everything that needs attention, causes first: {level, title, detail, link, command}.
export function attention() {
  return [...listedProblems(), ...suspectProblems(), ...pathProblems(), ...readProblems(),
    ...unservedNotes()];
}
