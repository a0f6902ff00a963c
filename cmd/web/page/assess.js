// The state of the cluster, and what needs attention. sottod decides what is a problem.
// A level is "ok", "info", "warning", "critical" or "unknown".

import {compareText, duration, nameList, plural, sentence, shellWord} from "./format.js";
import * as older from "./older-daemons.js";
import {href} from "./router.js";
import {isLiving, members, nodes, now, outage, part, partError, reachSummary} from "./store.js";

const RANKS = {critical: 0, warning: 1, unknown: 2, info: 3, ok: 4};
export const NOTE_LEVELS = {red: "critical", yellow: "warning", note: "info"};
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
const VOTER_LEVELS = {voting: "ok", waiting: "info", changing: "info", resetting: "warning"};
const TOGETHER_MS = 30000;
const EXPIRY_LEVELS = {ok: "ok", soon: "warning", expired: "critical"};

export const byLevel = (a, b) => RANKS[a.level] - RANKS[b.level];
export const namesOf = (list) => list.map((one) => one.name);
export const inState = (state) => members().filter((member) => member.state === state);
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

export function instanceState(instance) {
  const {member_state: state, status} = instance;
  if (state === "dead") return {level: "critical", label: "member dead"};
  if (!isLiving({state})) return {level: "unknown", label: `member ${state}`};
  return {level: {passing: "ok", failing: "critical"}[status] ?? "unknown", label: status};
}

// The services with their instances and their health. Null while the list is unknown.
export function services() {
  if (!part("services") || partError("services")) return null;
  const byName = new Map();
  for (const instance of part("services")) {
    if (!byName.has(instance.service)) byName.set(instance.service, []);
    byName.get(instance.service).push(instance);
  }
  return [...byName].sort(([a], [b]) => compareText(a, b)).map(([name, instances]) => {
    const served = instances.filter((instance) => instance.served).length;
    const failed = instances.filter((one) => instanceState(one).level === "critical").length;
    let [level, label] = served ? ["ok", "healthy"] : ["unknown", "no healthy instances"];
    if (failed) [level, label] = served ? ["warning", "degraded"] : ["critical", "down"];
    return {name, instances, served, failed, level, label};
  });
}

// Each certificate list by member name, because every member is looked up in it.
const indexes = new WeakMap();

// The level of a member's certificate that expires at `end`. The daemon decides it.
export function expiryLevel(name, end) {
  const rows = part("certificates");
  if (!rows) return "ok";
  if (!indexes.has(rows)) indexes.set(rows, new Map(rows.map((one) => [one.member, one])));
  const certificate = indexes.get(rows).get(name);
  // After a renewal, the certificate list can be older than the member list.
  return (certificate?.not_after === end && EXPIRY_LEVELS[certificate.expiry]) || "ok";
}

// The most urgent certificate of a live member: the worst level, then the earliest expiry.
export function nextExpiry(ignored = new Set()) {
  const [first] = members().filter((member) => isLiving(member) && member.certificate_not_after)
    .filter((member) => !ignored.has(member.name))
    .map(({name, certificate_not_after: end}) => ({name, end, level: expiryLevel(name, end)}))
    .sort((a, b) => byLevel(a, b) || Date.parse(a.end) - Date.parse(b.end));
  if (!first) return null;
  const seconds = Math.max(0, (Date.parse(first.end) - now()) / 1000);
  return {...first, text: first.level === "critical" ? "expired" : duration(seconds)};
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
  if (findings()?.some(({code}) => code === "KEY_SPLIT")) {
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
  const verdict = membershipVerdict(status);
  const problems = listedProblems() ?? older.clusterProblems();
  const [worst] = [...problems, ...pathProblems(), ...readProblems()]
    .filter((problem) => problem.level !== "info").sort(byLevel);
  if (worst && byLevel(worst, verdict) < 0) {
    return {...verdict, level: worst.level, detail: `${verdict.detail} ${worst.title}.`,
      title: verdict.level === "ok" ? "Needs attention" : verdict.title};
  }
  if (verdict.level !== "ok" || reachSummary()) return verdict;
  return {...verdict, detail: `${verdict.detail} The network paths are not tested yet.`};
}

export function memberProblems(state, level) {
  const list = inState(state);
  if (list.length > 2) {
    return [{level, title: `${plural(list.length, "member")} are ${state}`,
      detail: nameList(namesOf(list), 8), link: href("members", "", {state}),
      command: "sotto members --all"}];
  }
  return list.map((member) => ({
    level, title: `${member.name} is ${state}`, link: href("members", member.name),
    detail: state === "dead" ? `Declared dead ${duration((now() - member.since) / 1000)} ago.` :
      `Suspected by ${nameList(member.suspected_by)}.`,
    command: `sotto members show ${shellWord(member.name)}`}));
}

const findings = () => part("status")?.findings;

function problemOf({code, level, text, members: names, subject, layer, cause, remedy, command}) {
  const view = (code !== "MEMBER_DEAD" && LAYER_VIEWS[layer]) || "members";
  const item = {members: names.length === 1 && names[0], services: subject}[view];
  return {code, layer, cause, command, view, level: NOTE_LEVELS[level], title: sentence(text),
    link: href(view, item || ""), key: `${code} ${text}`,
    detail: code + (cause ? `, follows from ${cause}` : "") + (remedy ? `. ${remedy}:` : "")};
}

const listedProblems = () => findings()?.map(problemOf).concat(older.expiryProblems(findings()));
const problemsIn = (view) => findings()?.map(problemOf)
  .filter((problem) => problem.view === view && problem.level !== "info");
export const keyProblems = () => problemsIn("keys") ?? older.keyProblems();
export const lockProblems = () => problemsIn("locks") ?? older.lockProblems();

export const voterLevel = (voter) => VOTER_LEVELS[voter.state] ?? "critical";

// A cut-off node reports "no_majority" even if its cluster has never used locks.
export const usesLocks = ({state, voters = []}) =>
  state !== "no_voters" && (state !== "no_majority" || voters.length > 0);

// A failed request can hide a problem, so it is a problem itself. An outage has its own banner.
function readProblems() {
  if (outage()) return [];
  return Object.entries(VERDICT_PARTS)
    .filter(([name]) => partError(name) && !partError(name).unsupported)
    .map(([name, [subject, view, command]]) => ({level: "warning", title: `Cannot read ${subject}`,
      detail: sentence(partError(name).message), link: href(view), command}));
}

export function serviceProblem({name, level, label, served, instances}) {
  return {level, title: `Service ${name} is ${label}`,
    detail: `${served} of ${plural(instances.length, "instance")} served.`,
    link: href("services", name), command: `sotto services ${shellWord(name)}`};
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
  if (!reach?.findings || partError("reach") || problemsIn("network")?.length) return [];
  return [{level: "warning", link: href("network"), command: "sotto reach",
    title: `Faults on ${plural(reach.tcp + reach.nothing, "network path")}`,
    detail: reach.data.findings[0].text}];
}

// Everything that needs attention, causes first: {level, title, detail, link, command}.
export function attention() {
  const extra = [...memberProblems("suspect", "warning"), ...pathProblems(), ...readProblems(),
    ...unservedNotes()];
  return findings() ? [...listedProblems(), ...extra] : older.attention(extra);
}
