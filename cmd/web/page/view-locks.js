// The locks with their holders, and the voters that grant them.

import {lockProblems, usesLocks, voterLevel} from "./assess.js";
import {clock, duration, words} from "./format.js";
import {currentLocks, part} from "./store.js";
import {badge, card, empty, memberLink, missing, muted, page, problemList, table}
  from "./widgets.js";

// The next result normally arrives within this time. A short lease is renewed in between.
const REFRESH_S = 4;

export const hasLocks = () => Boolean(part("leases")) && usesLocks(part("leases"));

function leaseTable({leases: rows, age_s: age}) {
  const isHeld = (row) => row.confirmed && age < Math.max(row.remaining_s, REFRESH_S);
  return table({label: "Locks", rows, columns: [
    {title: "Lock", class: "wrap", sort: (row) => row.name, cell: (row) => row.name},
    {title: "Holder", sort: (row) => row.member, cell: (row) => memberLink(row.member)},
    {title: "State",
      cell: (row) => (isHeld(row) ? badge("ok", "held") : badge("warning", "may be held"))},
    {title: "Held for", class: "number wide", sort: (row) => row.age_s ?? 0,
      cell: (row) => (row.age_s ? duration(row.age_s + age) : "")},
    {title: "Fencing token", class: "number wide", cell: (row) => row.token},
    {title: "Remaining", class: "number wide", sort: (row) => row.remaining_s,
      cell: (row) => [duration(row.remaining_s - age), muted(` of ${row.ttl_s} s`)]}]});
}

function voterTable({voters: rows, age_s: age}) {
  return table({label: "Voters", rows, prefix: "voter_", columns: [
    {title: "Voter", class: "fill", cell: (row) => memberLink(row.name)},
    {title: "State", class: "wrap", cell: (row) => [badge(voterLevel(row), words(row.state)),
      row.wait_s > age &&
        muted(` grants no new lock for ${duration(Math.ceil(row.wait_s - age))}`)]}]});
}

export function locksView() {
  const locks = currentLocks();
  if (!locks || !hasLocks()) {
    return page({title: "Locks"}, card({id: "locks"}, missing("leases", "locks", Boolean(locks)) ??
      empty("Locks are not set up", "Name 1, 3 or 5 members as voters.",
        "sotto explain LOCK_NO_VOTERS")));
  }
  const problems = lockProblems().map((problem) => ({...problem, link: null}));
  const voting = locks.voters.filter((voter) => voter.state === "voting").length;
  return page({title: "Locks", cli: "sotto lock ls"},
    problems.length > 0 && card({id: "lock-problems"}, problemList(problems)),
    card({id: "locks", title: "Holders", aside: muted(`reported at ${clock(locks.as_of)}`)},
      locks.leases.length ? leaseTable(locks) :
        empty(locks.state === "ok" ? "No lock is held" : "No holder is known")),
    card({id: "voters", title: "Voters",
      aside: muted(`${voting} of ${locks.voters.length} voting`)}, voterTable(locks)));
}
