// The member list.

import {expiryLevel, inState} from "./levels.js";
import {h} from "./dom.js";
import {NONE, capitalize, date, duration, roundTrip} from "./format.js";
import {hrefWith} from "./router.js";
import {currentLocks, isLiving, members, now, part, partError} from "./store.js";
import {badge, card, chips, choice, empty, matchesSearch, memberLink, missing, mono, muted,
  outdated, page, search, stateBadge, table} from "./widgets.js";

const STATES = ["dead", "suspect", "alive", "left", "forgotten"];

const tagTexts = (member) => Object.entries(member.tags).map((pair) => pair.join("="));
export const liveRoundTrip = (member) => (isLiving(member) ? member.rtt_s : null);

export function expiryDate(name, end) {
  if (!end) return NONE;
  const level = expiryLevel(name, end);
  return level === "ok" ? date(end) : badge(level, date(end));
}

const current = (name) => (!partError(name) && part(name)) || [];

function roles({name, group, allow}) {
  const isIssuer =
    current("certificates").some((one) => one.member === name && one.ca_key === "yes");
  const isVoter = currentLocks()?.voters?.some((voter) => voter.name === name);
  const inGroup = group && (allow ? `${group} (limited)` : `group ${group}`);
  return [isIssuer && "issuer", isVoter && "voter", inGroup].filter(Boolean).join(", ");
}

function failingServices(member) {
  const failing = current("services").filter((one) =>
    one.member === member.name && one.status === "failing");
  return isLiving(member) && failing.length > 0 && badge("warning", `${failing.length} failing`);
}

const COLUMNS = [
  {title: "Name", sort: (member) => member.name,
    cell: (member) => [memberLink(member.name), member.self && muted(" this node")]},
  {title: "State", sort: (member) => STATES.indexOf(member.state),
    cell: (member) => stateBadge(member.state)},
  {title: "Since", class: "number", sort: (member) => -member.since,
    cell: (member) => duration((now() - member.since) / 1000)},
  {title: "Checks", class: "wider", cell: failingServices},
  {title: "Roles", class: "wider words", cell: roles},
  {title: "RTT", class: "number wide", sort: liveRoundTrip,
    cell: (member) => roundTrip(liveRoundTrip(member))},
  {title: "Address", class: "wide", sort: (member) => member.addresses[0],
    cell: (member) => mono(member.addresses[0])},
  {title: "Tags", class: "wide fill",
    cell: (member) => chips(member.tags, (tag) => hrefWith({tag, page: ""}), 4)},
  {title: "Version", class: "wider", sort: (member) => member.version,
    cell: (member) => member.version ?? NONE},
  {title: "Certificate", class: "wider", sort: (member) => member.certificate_not_after,
    cell: (member) => expiryDate(member.name, member.certificate_not_after)},
];

export function membersView({parameters: {q, state, tag}}) {
  const rows = members().filter((member) => (!state || member.state === state) &&
    (!tag || tagTexts(member).includes(tag)) &&
    (!q || matchesSearch(q, [member.name, member.state, member.version, ...member.addresses,
      member.group ?? "", ...tagTexts(member)])));
  rows.sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
  const states = ["alive", "suspect", "dead", "left", "forgotten"]
    .map((one) => [one, capitalize(one), inState(one).length])
    .filter(([one, , total]) => one !== "forgotten" || total > 0 || state === one);
  return page({title: "Members", cli: "sotto members --all"},
    outdated("members"),
    h("div.toolbar", {}, search("Search names, addresses and tags"),
      choice("State", "state", [["", "All", members().length], ...states]),
      tag && h("a.button", {href: hrefWith({tag: "", page: ""}), title: "Remove filter"},
        `${tag} ×`)),
    card({id: "members"}, missing("members", "members") ?? (rows.length ?
      table({label: "Members", columns: COLUMNS, rows,
        attributes: (member) => ({"data-name": member.name, "data-state": member.state})}) :
      empty("No member matches"))));
}
