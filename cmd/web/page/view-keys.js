// The cluster key and its rotation, certificates, issuers and evictions.

import {keyProblems} from "./assess.js";
import {byLevel} from "./levels.js";
import {h} from "./dom.js";
import {NONE, count, date, dateTime, duration, nameList, plural, readableName, sentence, words}
  from "./format.js";
import {now, part} from "./store.js";
import {eventList, fetchEvents} from "./view-events.js";
import {expiryDate} from "./view-members.js";
import {badge, card, columns, empty, levelIcon, memberLink, meter, missing, mono, muted, note,
  outdated, page, problemList, stateBadge, table, tile} from "./widgets.js";

const ROWS_MAX = 15;

const holds = (member, key) => member.held_id === key.id || member.held >= key.generation;
const uses = (member, key) =>
  (member.sealing_id ? member.sealing_id === key.id : member.sealing === key.generation);

// A member with its own database reports its keys only on request, and sotto-web may not ask it.
const isUnreported = (member) => member.living && member.held === null && !member.held_id;

// A member that answers this node's probes can decrypt them, so it has the active key.
export function withImpliedKeys(keys) {
  if (keys.next || !keys.active) return keys;
  const {id} = keys.active;
  return {...keys, members: keys.members.map((member) => (isUnreported(member) &&
    member.state === "alive" ? {...member, held_id: id, sealing_id: id} : member))};
}

export function rotationState(keys) {
  const levelOf = (one) => keyProblems().find((problem) => problem.code === one?.code)?.level;
  const [unmet] = keys.security?.unmet ?? [];
  if (unmet) return {level: levelOf(unmet) ?? "warning", text: "Action required"};
  if (levelOf(keys.blocked)) return {level: levelOf(keys.blocked), text: "Rotation is blocked"};
  if (keys.next) return {level: "info", text: "Rotation in progress"};
  const isAgreed = keys.key_agreed || (keys.active &&
    withImpliedKeys(keys).members.every((member) => !member.living || uses(member, keys.active)));
  return isAgreed ? {level: "ok", text: "Used by all live members"} :
    {level: "info", text: "Not confirmed by all"};
}

function progressOf(member, keys) {
  const target = keys.next ?? keys.active;
  if (member.trouble) return {level: "critical", label: member.trouble};
  if (!member.living) return {level: "unknown", label: member.state ?? "not a member"};
  if (target && uses(member, target)) return {level: "ok", label: "active"};
  if (isUnreported(member) || !target) return {level: "unknown", label: "not reported"};
  return holds(member, target) ? {level: "info", label: "installed"} :
    {level: "warning", label: "not installed"};
}

function rotationSteps(keys) {
  const target = keys.next ?? keys.active;
  const living = keys.members.filter((member) => member.living);
  const unreported = living.filter(isUnreported).length;
  const step = (title, isDone, detail) =>
    h("li", {}, h("strong", {}, levelIcon(isDone ? "ok" : "unknown"), title), detail);
  const counted = (title, test) => {
    const done = living.filter((member) => test(member, target)).length;
    return step(title, done === living.length,
      [meter(done, living.length), unreported > 0 && muted(`${count(unreported)} not reported`)]);
  };
  const old = keys.next ? [keys.active, ...keys.retiring].filter(Boolean) : keys.retiring;
  const until = !keys.next && old.map((key) => key.retire_at).filter(Boolean).sort().at(-1);
  // Members do not report their old keys, so the last step describes only this node.
  return h("ol.steps", {}, counted("Installed", holds), counted("Active", uses),
    step("Old keys removed on this node", !old.length, muted(old.length ?
      [nameList(old.map((key) => key.id), 2), " still accepted",
        until && ` until ${dateTime(until)}`] : "This node accepts no other key")));
}

function rotationCard(keys) {
  const target = keys.next ?? keys.active;
  const rows = keys.members.map((member) => ({...member, ...progressOf(member, keys)}));
  return card({id: "keys", title: keys.next ? "Rotation to the new key" : "Key on each member",
    aside: mono(target?.id)},
  target && rotationSteps(keys),
  keys.members.some(isUnreported) && note("A member with its own database reports its keys only " +
    "on request. To ask all members, run ", mono("sotto keys status"), " on this node."),
  keys.remark && note(sentence(keys.remark.message)),
  table({label: "Keys on each member", rows: rows.sort(byLevel), size: ROWS_MAX, columns: [
    {title: "Member", sort: (row) => row.name, cell: (row) => memberLink(row.name)},
    {title: "Progress", sort: (row) => row.label, cell: (row) => badge(row.level, row.label)},
    {title: "Newest installed key", class: "wide", cell: (row) => mono(row.held_id ?? row.held)},
    {title: "Active key", cell: (row) => mono(row.sealing_id ?? row.sealing)},
    {title: "Last seen", class: "number wide", sort: (row) => row.seen_s,
      cell: (row) => (row.seen_s === null ? NONE : `${duration(row.seen_s)} ago`)}]}));
}

function issuersTile() {
  const all = part("certificates");
  if (!all?.some((one) => one.ca_key)) {
    return tile({label: "Issuers", value: NONE, detail: "Not reported"});
  }
  const issuers = all.filter((one) => one.ca_key === "yes");
  const alive = issuers.filter((one) => one.state === "alive");
  return tile({label: "Issuers alive", level: issuers.length > alive.length && "warning",
    value: [count(alive.length), muted(` / ${count(issuers.length)}`)],
    detail: nameList(issuers.map((one) => one.member), 2) || "No member has the CA key"});
}

function keyTiles(keys) {
  const {active, next_rotation_at: next} = keys;
  const age = active?.activated_at && duration((now() - Date.parse(active.activated_at)) / 1000);
  const {level, text} = rotationState(keys);
  const wait = next && (Date.parse(next) - now()) / 1000;
  return h("div.tiles", {},
    tile({label: "Active key", value: active?.id ?? NONE, detail: text, level}),
    tile({label: "Key age", value: age ?? NONE, detail: part("status")?.key.algorithm}),
    tile({label: "Next rotation", value: !next ? NONE : wait > 0 ? duration(wait) : "due",
      detail: next ? dateTime(next) : "Not scheduled"}),
    issuersTile());
}

function certificatesCard() {
  const rows = part("certificates")?.toSorted((a, b) => a.not_after.localeCompare(b.not_after));
  const roles = {yes: "issuer", pending: "issuer (pending)"};
  const keyOf = (row) => row.member;
  return card({id: "certificates", title: "Certificates"}, outdated("certificates"),
    missing("certificates", "certificates") ??
    table({label: "Certificates", rows, keyOf, prefix: "certificate_", size: ROWS_MAX, columns: [
      {title: "Member", sort: (row) => row.member, cell: (row) => memberLink(row.member)},
      {title: "State", class: "wide", sort: (row) => row.state,
        cell: (row) => stateBadge(row.state)},
      {title: "Role", sort: (row) => roles[row.ca_key],
        cell: (row) => (roles[row.ca_key] ? h("span.chip", {}, roles[row.ca_key]) : muted(NONE))},
      ...rows.some((row) => row.group) ? [{title: "Group", class: "wide", sort: (row) => row.group,
        cell: (row) => row.group ?? muted(NONE)}] : [],
      {title: "Issued by", class: "wider wrap", sort: (row) => row.issuer,
        cell: (row) => readableName(row.issuer)},
      {title: "Renews from", class: "wide", sort: (row) => row.renewal,
        cell: (row) => (row.renewal === row.not_after ? "by its CA" : date(row.renewal))},
      {title: "Expires", sort: (row) => row.not_after,
        cell: (row) => expiryDate(row.member, row.not_after)}]}));
}

function historyCard() {
  const rows = part("key_history");
  const keyOf = (row) => `${row.at} ${row.action} ${row.id}`;
  return card({id: "key-history", title: "Key changes"}, missing("key_history", "key changes") ??
    (rows.length ? table({label: "Key changes", rows, keyOf, prefix: "history_", size: 6, columns: [
      {title: "Time", cell: (row) => dateTime(row.at)},
      {title: "Key", cell: (row) => mono(row.id)},
      {title: "Change", cell: (row) => words(row.action)},
      {title: "By", class: "wider wrap", cell: (row) => row.actor ?? NONE}]}) :
      empty("No changes")));
}

export function keysView() {
  const keys = part("keys");
  const unmet = keyProblems().map((problem) => ({...problem, link: null}));
  const exposed = keys?.security?.exposed ?? [];
  const evictions = fetchEvents("evictions", {type: "security", severity: "warning", limit: 6});
  return page({title: "Keys and certificates", cli: "sotto keys status"},
    outdated("keys"),
    keys && keyTiles(keys),
    unmet.length > 0 && card({id: "unmet", title: "Problems"}, problemList(unmet)),
    keys ? rotationCard(withImpliedKeys(keys)) : card({id: "keys"}, missing("keys", "keys")),
    certificatesCard(),
    columns(historyCard(), card({id: "evictions", title: "Evictions"},
      exposed.length > 0 &&
        note(`Evicted, and may still have the active key: ${nameList(exposed)}`),
      eventList(evictions, "No evictions in the event history"))));
}
