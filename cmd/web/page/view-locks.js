// The locks with their holders, and the voters that grant them.

import {lockProblems} from "./assess.js";
import {duration, words} from "./format.js";
import {part, partError} from "./store.js";
import {badge, card, empty, memberLink, missing, muted, page, problemList, table}
  from "./widgets.js";

const VOTER_LEVELS = {voting: "ok", waiting: "info", changing: "info", resetting: "warning"};

export const hasLocks = () => Boolean(part("leases")) && part("leases").state !== "no_voters";

function leaseTable(rows) {
  return table({label: "Locks", rows, columns: [
    {title: "Lock", class: "wrap", sort: (row) => row.name, cell: (row) => row.name},
    {title: "Holder", sort: (row) => row.member, cell: (row) => memberLink(row.member)},
    {title: "State",
      cell: (row) => (row.confirmed ? badge("ok", "held") : badge("warning", "may be held"))},
    {title: "Fencing token", class: "number wide", cell: (row) => row.token},
    {title: "Remaining", class: "number wide", sort: (row) => row.remaining_s,
      cell: (row) => [duration(row.remaining_s), muted(` of ${duration(row.ttl_s)}`)]}]});
}

function voterTable(rows) {
  return table({label: "Voters", rows, prefix: "voter_", columns: [
    {title: "Voter", cell: (row) => memberLink(row.name)},
    {title: "State", class: "wrap", cell: (row) => [
      badge(VOTER_LEVELS[row.state] ?? "critical", words(row.state)),
      row.wait_s > 0 && muted(` grants no new lock for ${duration(Math.ceil(row.wait_s))}`)]}]});
}

export function locksView() {
  // The holders of a moment ago are not shown, because a lock can have moved since.
  const absent = missing("leases", "locks", Boolean(part("leases")) && !partError("leases"));
  if (absent || !hasLocks()) {
    return page({title: "Locks"}, card({id: "locks"},
      absent ?? empty("Locks are not set up", "The cluster has no voters.")));
  }
  const {state, leases, voters} = part("leases");
  const problems = lockProblems().map((problem) => ({...problem, link: null}));
  const voting = voters.filter((voter) => voter.state === "voting").length;
  return page({title: "Locks"},
    problems.length > 0 && card({id: "lock-problems"}, problemList(problems)),
    card({id: "locks", title: "Holders"}, leases.length ? leaseTable(leases) :
      empty(state === "ok" ? "No lock is held" : "No holder is known")),
    card({id: "voters", title: "Voters", aside: muted(`${voting} of ${voters.length} voting`)},
      voterTable(voters)));
}
