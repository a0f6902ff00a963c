// The locks with their holders, the virtual IP addresses, and the voters.

import {lockProblems} from "./assess.js";
import {usesLocks, voterLevel} from "./levels.js";
import {h} from "./dom.js";
import {clock, duration, sentence, words} from "./format.js";
import {currentLocks, currentVips, part} from "./store.js";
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

function vipTable(rows) {
  const isLong = rows.some((row) => [row.lock, ...row.addresses].some((text) => text.length > 18));
  const none = (row, level) => (row.complete ? badge(level, "none") : muted("not reported"));
  return table({label: "Virtual IP addresses", rows, keyOf: (row) => row.lock, prefix: "vip_",
    columns: [
      {title: "Address", class: isLong ? "wrap" : null, cell: (row) =>
        [...row.addresses.map((address) => h("div", {}, address)), muted(row.lock)]},
      {title: "Holder", sort: (row) => row.holder ?? "",
        cell: (row) => (row.holder ? memberLink(row.holder) : none(row, "warning"))},
      {title: "Standbys", class: "wrap", cell: (row) => [
        h("div", {}, row.standbys.length === 0 ? none(row, "info") :
          row.standbys.flatMap((name, index) => [index > 0 && ", ", memberLink(name)])),
        ...row.faults.map((fault) => h("div", {}, muted(fault)))]}]});
}

function vipCard() {
  const rows = currentVips();
  return part("vips")?.length > 0 &&
    card({id: "vips", title: "Virtual IP addresses"},
      missing("vips", "virtual IP addresses", Boolean(rows)) ?? vipTable(rows));
}

function voterTable({voters: rows, age_s: age}) {
  return table({label: "Voters", rows, prefix: "voter_", columns: [
    {title: "Voter", class: "fill", cell: (row) => memberLink(row.name)},
    {title: "State", class: "wrap", cell: (row) => [badge(voterLevel(row), words(row.state)),
      row.wait_s > age &&
        muted(` grants no new lock for ${duration(Math.ceil(row.wait_s - age))}`)]}]});
}

function databaseCard({problem}) {
  return card({id: "lock-database", title: "Granted by the database"}, problem ?
    empty("Locks are unavailable", sentence(problem), "sotto status") :
    empty("The database grants the locks", "This cluster needs no voters."));
}

export function locksView() {
  const locks = currentLocks();
  if (!locks || !hasLocks()) {
    return page({title: "Locks"}, card({id: "locks"}, missing("leases", "locks", Boolean(locks)) ??
      empty("Locks are not set up", "Name voters, or let the database grant locks.",
        "sotto explain LOCK_NO_VOTERS")), vipCard());
  }
  const problems = lockProblems().map((problem) => ({...problem, link: null}));
  const voting = locks.voters.filter((voter) => voter.state === "voting").length;
  return page({title: "Locks", cli: "sotto lock ls"},
    problems.length > 0 && card({id: "lock-problems"}, problemList(problems)),
    vipCard(),
    card({id: "locks", title: "Holders", aside: muted(`reported at ${clock(locks.as_of)}`)},
      locks.leases.length ? leaseTable(locks) :
        empty(locks.state === "ok" ? "No lock is held" : "No holder is known")),
    locks.granted_by === "database" ? databaseCard(locks) : card({id: "voters", title: "Voters",
      aside: muted(`${voting} of ${locks.voters.length} voting`)}, voterTable(locks)));
}
