// The levels of single members, services, certificates and voters.
// A level is "ok", "info", "warning", "critical" or "unknown".

import {compareText, duration, nameList, plural, shellWord} from "./format.js";
import {href} from "./router.js";
import {isLiving, members, now, part, partError} from "./store.js";

const RANKS = {critical: 0, warning: 1, unknown: 2, info: 3, ok: 4};
export const NOTE_LEVELS = {red: "critical", yellow: "warning", note: "info"};
const VOTER_LEVELS = {voting: "ok", waiting: "info", changing: "info", resetting: "warning"};
const EXPIRY_LEVELS = {ok: "ok", soon: "warning", expired: "critical"};

export const byLevel = (a, b) => RANKS[a.level] - RANKS[b.level];
export const namesOf = (list) => list.map((one) => one.name);
export const inState = (state) => members().filter((member) => member.state === state);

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

export function suspectProblems() {
  const [state, level] = ["suspect", "warning"];
  const list = inState(state);
  if (list.length > 2) {
    return [{level, title: `${plural(list.length, "member")} are ${state}`,
      detail: nameList(namesOf(list), 8), link: href("members", "", {state}),
      command: "sotto members --all"}];
  }
  return list.map((member) => ({
    level, title: `${member.name} is ${state}`, link: href("members", member.name),
    detail: `Suspected by ${nameList(member.suspected_by)}.`,
    command: `sotto members show ${shellWord(member.name)}`}));
}

export const voterLevel = (voter) => VOTER_LEVELS[voter.state] ?? "critical";

// A cut-off node reports "no_majority" even if its cluster has never used locks.
export const usesLocks = ({state, voters = [], granted_by: grantedBy}) => grantedBy === "database" ||
  state !== "no_voters" && (state !== "no_majority" || voters.length > 0);

export function serviceProblem({name, level, label, served, instances}) {
  return {level, title: `Service ${name} is ${label}`,
    detail: `${served} of ${plural(instances.length, "instance")} served.`,
    link: href("services", name), command: `sotto services ${shellWord(name)}`};
}
