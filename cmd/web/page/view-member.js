// The page of one member.

import {history, lineChart, timeline} from "./charts.js";
import {h} from "./dom.js";
import {NONE, dateTime, duration, readableName, roundTrip, sentence, shellWord} from "./format.js";
import {href} from "./router.js";
import {every, isLiving, lastEvent, members, now, part, partError, resource} from "./store.js";
import {eventList, fetchEvents} from "./view-events.js";
import {withImpliedKeys} from "./view-keys.js";
import {expiryDate, liveRoundTrip} from "./view-members.js";
import {instanceTable, missingServices} from "./view-services.js";
import {badge, card, chips, columns, empty, facts, levelIcon, memberLink, missing, mono, moreLink,
  muted, page, stateBadge, table} from "./widgets.js";

const OUTCOMES = {
  open: ["warning", "Suspected"], died: ["critical", "Declared dead"],
  refuted: ["ok", "Refuted by the member"], left: ["unknown", "The member left"],
  moot: ["unknown", "Superseded"],
};
const SUSPICIONS_MAX = 5;

function detailsCard(member) {
  return card({id: "details", title: "Details"}, facts([
    ["State", [`${member.state} for ${duration((now() - member.since) / 1000)}`,
      member.dies_in_s !== null && muted(`, dead in ${duration(member.dies_in_s)}`)]],
    ["Addresses", mono(member.addresses.join(" "))],
    ["Tags", chips(member.tags, (tag) => href("members", "", {tag}))],
    ["Round-trip time", roundTrip(liveRoundTrip(member))],
    member.group && ["Group", member.group],
    member.allow && ["Limited to", member.allow.replaceAll(",", ", ")],
    ["Version", member.version],
    ["Incarnation", `${member.incarnation.boot_number}.${member.incarnation.counter}`]]));
}

function securityCard(member) {
  const certificate = part("certificates")?.find((one) => one.member === member.name);
  const keys = part("keys");
  const holder = keys && withImpliedKeys(keys).members.find((one) => one.name === member.name);
  return card({id: "certificate", title: "Certificate and key"}, facts([
    ["Expires", expiryDate(member.name, member.certificate_not_after)],
    certificate && ["Issued by", readableName(certificate.issuer)],
    certificate?.ca_key && ["Has the CA key", certificate.ca_key],
    ["SHA-256", mono(member.certificate_sha256)],
    ["Active key", [mono(holder?.sealing_id), " ",
      holder?.trouble && badge("critical", holder.trouble)]]]));
}

function suspicion({began, ended, end, accusers}) {
  const [level, outcome] = OUTCOMES[end] ?? ["unknown", end];
  const length = ended && ` after ${duration((Date.parse(ended) - Date.parse(began)) / 1000)}`;
  return h("li", {key: began}, levelIcon(level), h("div.text", {},
    h("div", {}, h("strong", {}, outcome), length, muted(` · ${dateTime(began)}`)),
    accusers.slice(0, 8).map(({name, said, text}) =>
      h("p", {}, memberLink(name), ` reported ${said}${text && `: ${text}`}`))));
}

function suspicionsCard({data, error}) {
  const cases = data?.member?.cases?.toSorted((a, b) => b.began.localeCompare(a.began));
  const failure = error ?? data?.member_error?.message;
  let content = empty(data ? "No recent suspicions" : "Loading…");
  if (failure) content = empty("Cannot read the suspicions", sentence(failure));
  if (cases?.length) content = h("ul.problems", {}, cases.slice(0, SUSPICIONS_MAX).map(suspicion));
  return card({id: "suspicions", title: "Why it was suspected"}, content);
}

function stateDocument(member, {data, error}) {
  if (partError("services")?.unsupported) return missing("services", "member state");
  if (!isLiving(member)) return empty("No state", "Only a live member has a state document.");
  const failure = error ?? (data?.state_error ?? data?.member_error)?.message;
  if (failure) return empty("Cannot read the state", sentence(failure));
  if (!data?.state) return missingServices() ?? empty("Loading…");
  const {values = {}, values_base64: binary = {}} = data.state[0] ?? {};
  const rows = [...Object.entries(values),
    ...Object.entries(binary).map(([key, value]) => [key, `base64: ${value}`])];
  if (!rows.length) return empty("No keys");
  const keyOf = ([key]) => key;
  return table({label: "State document", rows, keyOf, prefix: "state_", size: 10, columns: [
    {title: "Key", class: "wrap", sort: ([key]) => key, cell: ([key]) => mono(key)},
    {title: "Value", class: "wrap fill",
      cell: ([, text]) => h("div.mono.long", {}, text || NONE)}]});
}

function servicesCard(name) {
  const instances = part("services")?.filter((instance) => instance.member === name);
  return card({id: "instances", title: "Services"}, missingServices() ??
    (instances.length ? instanceTable(instances, "service") : empty("No instances")));
}

export function memberView({name}) {
  const member = members().find((one) => one.name === name);
  const heading = {title: name, parent: "members", cli: `sotto members show ${shellWord(name)}`};
  const events = card({id: "recent", title: "Events",
    aside: moreLink(href("events", "", {member: name}), "All events")},
  eventList(current(fetchEvents("member events", {member: name, limit: 6})), "No events"));
  if (!member) {
    return page({...heading, cli: "sotto members --all"}, card({}, missing("members", "members") ??
      empty("No such member", `${name} is not in this node's member list.`)), events);
  }
  const query = new URLSearchParams({member: name});
  const detail = current(resource("member", `api/member?${query}`, `${every(3)}${member.state}`));
  const changes = current(resource("lane", `api/timeline?${query}`, lastEvent())).data?.changes;
  const hasServices = !partError("services")?.unsupported;
  return page({...heading, aside: [stateBadge(member.state), member.self && muted("this node")]},
    columns(detailsCard(member), securityCard(member)),
    card({title: "Timeline"}, timeline([member], changes ?? [])),
    columns(suspicionsCard(detail), card({title: "Round-trip time"}, member.self ?
      empty("Not measured", "Round-trip times are measured from this node to the others.") :
      lineChart(`Round-trip time to ${name}`, history(name),
        [["rtt_ms", `from ${part("status")?.node}`, "first"]], {unit: " ms"}))),
    hasServices && servicesCard(name),
    columns(card({id: "state", title: "State document"}, stateDocument(member, detail)), events));
}

// Hides what a resource still holds about the previous member.
function current(result) {
  return result.isCurrent ? result : {};
}
