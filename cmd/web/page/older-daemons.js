// Derives the problems for releases up to 0.4.0, whose status has no list of findings.

import {NOTE_LEVELS, byLevel, memberProblems, namesOf, nextExpiry, serviceProblem, services,
  usesLocks, voterLevel} from "./levels.js";
import {nameList, sentence, shellWord} from "./format.js";
import {href} from "./router.js";
import {currentLocks, part} from "./store.js";

const EXPIRY_CODES = ["CERT_EXPIRES_SOON", "CERT_EXPIRED", "RENEWAL_OVERDUE"];
const LOCK_FAILURES = {
  no_majority: ["LOCK_NO_MAJORITY", "No majority of the voters is available to this node."],
  needs_reset: ["LOCK_RESET_NEEDED", "The voters must be reset."],
};

const notes = () => part("status")?.notes ?? [];
const isOnlyNoted = ({code}) =>
  notes().some((note) => note.code === code && note.level === "note");

export function keyProblems() {
  const keys = part("keys");
  const problem = (level) => ({code, message}) => ({level, code, title: code, link: href("keys"),
    detail: sentence(message), command: `sotto explain ${shellWord(code)}`});
  return [...(keys?.security?.unmet ?? []).map(problem("critical")),
    ...[keys?.blocked].filter((one) => one && !isOnlyNoted(one)).map(problem("warning"))];
}

export function lockProblems() {
  const {state, voters = []} = currentLocks() ?? {};
  if (!usesLocks({state, voters})) return [];
  const problem = (level, title, code, detail) =>
    [{level, title, code, detail, link: href("locks"), command: `sotto explain ${code}`}];
  if (LOCK_FAILURES[state]) {
    return problem("critical", "No lock can be acquired", ...LOCK_FAILURES[state]);
  }
  const down = namesOf(voters.filter((voter) => voterLevel(voter) === "critical"));
  if (!down.length) return [];
  return problem("warning",
    down.length > 1 ? `Lock voters ${nameList(down)} are down` : `Lock voter ${down[0]} is down`,
    "LOCK_VOTER_DOWN", "The other voters still form a majority.");
}

// An older member does not report its own certificate, even to a newer node.
export function expiryProblems(findings = []) {
  // A missing issuer explains every member's expiry.
  if (findings.some(({code, cause}) => code === "CERT_EXPIRES_SOON" && cause)) return [];
  const reported = findings.filter(({code}) => EXPIRY_CODES.includes(code))
    .flatMap((finding) => finding.members);
  const first = nextExpiry(new Set(reported));
  if (!first || first.level === "ok") return [];
  return [{level: first.level, link: href("keys"), command: "sotto certs",
    title: `The certificate of ${first.name} ` +
      (first.level === "critical" ? "has expired" : `expires in ${first.text}`)}];
}

export function clusterProblems() {
  const problems = (services() ?? []).filter((service) => service.failed).map(serviceProblem);
  return [...problems, ...expiryProblems(), ...lockProblems(), ...keyProblems()];
}

export function attention(extra) {
  const cluster = clusterProblems();
  const own = notes().filter((note) => !cluster.some((problem) => problem.code === note.code))
    .map(({code, level, text}) => ({level: NOTE_LEVELS[level], detail: sentence(text),
      title: `${code} on ${part("status").node}`, command: `sotto explain ${shellWord(code)}`}));
  return [...memberProblems("dead", "critical"), ...cluster, ...extra, ...own].sort(byLevel);
}
