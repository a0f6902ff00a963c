// The service list, and the instances of one service.

import {byLevel, instanceState, services} from "./levels.js";
import {h} from "./dom.js";
import {NONE, capitalize, count, nameList, plural, sentence, shellWord} from "./format.js";
import {href} from "./router.js";
import {partError} from "./store.js";
import {badge, card, chips, empty, matchesSearch, memberLink, meter, missing, mono, muted, page,
  search, table, tile} from "./widgets.js";

const REASONS = {
  starting: "no check has passed yet", refused: "connection refused", timeout: "timed out",
  http_status: "bad HTTP status", exit_status: "the command failed", ttl_expired: "TTL expired",
  reported: "reported as failed", error: "the check could not run",
};

const serviceLink = (name) => h("a.name", {href: href("services", name)}, name);
const endpoint = ({address, port}) => `${address.includes(":") ? `[${address}]` : address}:${port}`;
const countOf = (service, label) =>
  service.instances.filter((instance) => instanceState(instance).label === label).length;

// What to show while the instances are unknown. An unknown list must not look like an empty one.
export function missingServices() {
  const error = partError("services");
  if (error?.code === "STATE_NOT_READY") {
    return empty("Waiting for the cluster's state", sentence(error.message));
  }
  return missing("services", "services", services() !== null);
}

// `first` is the field that the first column shows: "service" or "member".
export function instanceTable(instances, first) {
  const rows = instances.map((one) => ({...one, ...instanceState(one)})).sort(byLevel);
  const keyOf = (row) => JSON.stringify([row.member, row.service, row.id]);
  const attributes = (row) => ({"data-id": row.id});
  return table({label: "Instances", rows, keyOf, attributes, columns: [
    {title: capitalize(first), sort: (row) => row[first],
      cell: (row) => (first === "member" ? memberLink : serviceLink)(row[first])},
    {title: "Instance", class: "wide", sort: (row) => row.id, cell: (row) => row.id},
    {title: "Check", class: "wrap", sort: (row) => row.label, cell: (row) => [
      badge(row.level, row.label), row.reason && muted(" ", REASONS[row.reason] ?? row.reason)]},
    {title: "Address", class: "wrap", sort: endpoint, cell: (row) =>
      mono([endpoint(row).replace(/:\d+$/, ""), h("span.port", {}, `:${row.port}`)])},
    {title: "Weight", class: "number wider", sort: (row) => row.weight, cell: (row) => row.weight},
    {title: "Labels", class: "wide", cell: (row) => chips(row.labels, null, 4)},
    ...(rows.some((row) => row.tags?.length)
      ? [{title: "Tags", class: "wide", cell: (row) => chips(row.tags, null, 4)}] : [])]});
}

function serviceTable(rows) {
  const number = (title, of) =>
    ({title, class: "number wide", sort: of, cell: (row) => (of(row) ? count(of(row)) : NONE)});
  return table({label: "Services", rows, attributes: (row) => ({"data-name": row.name}), columns: [
    {title: "Service", sort: (row) => row.name, cell: (row) => serviceLink(row.name)},
    {title: "Health", sort: (row) => row.label, cell: (row) => badge(row.level, row.label)},
    {title: "Served", sort: (row) => row.served / row.instances.length,
      cell: (row) => meter(row.served, row.instances.length)},
    number("Down", (row) => row.failed),
    number("Draining", (row) => countOf(row, "draining")),
    {title: "Members", class: "wide wrap fill",
      cell: (row) => muted(nameList([...new Set(row.instances.map((one) => one.member))]))}]});
}

export function servicesView({parameters: {q}}) {
  const all = services() ?? [];
  const rows = all.filter((service) => !q || matchesSearch(q, [service.name, service.label]));
  let content = rows.length ? serviceTable(rows.sort(byLevel)) : empty("No service matches");
  if (!all.length) {
    content = missingServices() ?? empty("No services", "Register one on the host that runs it.",
      "sotto services add web 8080 --tcp");
  }
  return page({title: "Services", cli: services() && "sotto services"},
    all.length > 0 && h("div.toolbar", {}, search("Search services")),
    card({id: "services"}, content));
}

export function serviceView({name, parameters: {q}}) {
  const service = services()?.find((one) => one.name === name);
  if (!service) {
    return page({title: name, parent: "services"}, card({id: "instances"},
      missingServices() ?? empty("No such service", `No member offers ${name}.`)));
  }
  const rows = service.instances.filter((one) => !q || matchesSearch(q, [one.member, one.id,
    endpoint(one), instanceState(one).label, ...(one.tags ?? []),
    ...Object.entries(one.labels).map((pair) => pair.join("="))]));
  const counter = (label, value, level) => tile({label, value: count(value), level: value && level,
    detail: `of ${plural(service.instances.length, "instance")}`});
  return page({title: name, parent: "services", aside: badge(service.level, service.label),
    cli: `sotto services ${shellWord(name)}`},
  h("div.tiles", {}, counter("Served", service.served),
    counter("Failing", countOf(service, "failing"), "critical"),
    counter("Member dead", countOf(service, "member dead"), "critical"),
    counter("Draining", countOf(service, "draining"))),
  h("div.toolbar", {}, search("Search instances")),
  card({id: "instances"},
    rows.length ? instanceTable(rows, "member") : empty("No instance matches")));
}
