// The frame of the web UI: navigation, connection state and theme. It draws the current view.

import {attention, clusterVerdict, keyProblems, lockProblems, nodeLevel} from "./assess.js";
import {inState, services} from "./levels.js";
import {h, render} from "./dom.js";
import {count, dateTime, sentence} from "./format.js";
import {href, route} from "./router.js";
import {nodes, onLogOut, outage, part, reachSummary, session, start} from "./store.js";
import {eventsView} from "./view-events.js";
import {keysView} from "./view-keys.js";
import {hasLocks, locksView} from "./view-locks.js";
import {memberView} from "./view-member.js";
import {membersView} from "./view-members.js";
import {networkView} from "./view-network.js";
import {overviewView} from "./view-overview.js";
import {serviceView, servicesView} from "./view-services.js";
import {badge, card, command, empty, icon, levelIcon, page} from "./widgets.js";

// `item` draws #/PATH/NAME. `alerts` counts the problems that the view shows.
const VIEWS = [
  {path: "", title: "Overview", list: overviewView,
    alerts: () => attention().filter((problem) => problem.level !== "info").length},
  {path: "members", title: "Members", list: membersView, item: memberView,
    alerts: () => inState("dead").length + inState("suspect").length},
  {path: "services", title: "Services", list: servicesView, item: serviceView,
    alerts: () => services()?.filter((service) => service.failed).length},
  {path: "locks", title: "Locks", list: locksView, isListed: hasLocks,
    alerts: () => lockProblems().length},
  {path: "keys", title: "Keys", list: keysView, alerts: () => keyProblems().length},
  {path: "network", title: "Network", list: networkView,
    alerts: () => reachSummary()?.findings},
  {path: "events", title: "Events", list: eventsView},
];
const REDRAW_DELAY_MS = 30;

const [sidebar, banner, main] =
  ["sidebar", "banner", "view"].map((id) => document.getElementById(id));
let timer = null;
let shownPath = null;

function toggleTheme() {
  const {dataset} = document.documentElement;
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (dataset.theme || system) === "dark" ? "light" : "dark";
  dataset.theme = next === system ? "" : next;
  localStorage.setItem("sotto-theme", dataset.theme);
}

function navigationLink(view, current) {
  if (view !== current && view.isListed && !view.isListed()) return null;
  const alerts = !outage() && view.alerts?.();
  return h("a", {href: href(view.path), "aria-current": view === current ? "page" : null},
    icon(view.path || "overview"), h("span", {}, view.title),
    alerts > 0 && h("span.count", {title: "Needs attention"}, count(alerts)));
}

function drawSidebar(current, verdict) {
  const status = part("status");
  const user = session()?.user;
  render(sidebar,
    h("a.brand", {href: href("")}, h("img", {src: "logo.svg", alt: "", width: 30, height: 30}),
      h("span", {}, h("small", {}, "sotto"), h("strong", {}, status?.cluster ?? "…"))),
    h("p", {id: "health", role: "status"}, badge(verdict.level, verdict.title)),
    h("nav", {"aria-label": "Views"}, VIEWS.map((view) => navigationLink(view, current))),
    h("footer", {},
      status && h("p.observer", {id: "observer"}, levelIcon(nodeLevel()),
        h("span", {}, "Seen from ", h("strong", {}, status.node),
          h("small", {}, `node ${outage() ? "not responding" : status.health}`))),
      h("button.plain", {id: "theme", onclick: toggleTheme, title: "Switch between dark and light",
        "aria-label": "Switch between dark and light"}, icon("theme")),
      user && h("form", {method: "post", action: "logout", onsubmit: onLogOut}, h("button.plain",
        {title: `Log out ${user}`, "aria-label": `Log out ${user}`}, icon("logout")))));
}

function outageBanner() {
  const problem = outage();
  const asOf = nodes[0].status?.as_of;
  return problem && h("div.banner.critical", {}, icon("critical"),
    h("div.text", {}, h("strong", {}, problem.title),
      problem.detail && h("p", {}, sentence(problem.detail)),
      asOf && h("p", {}, `The data below is from ${dateTime(asOf)}.`)),
    command(problem.command));
}

function notFoundView() {
  return page({title: "Page not found"}, card({}, empty("There is no such view")));
}

function draw() {
  clearTimeout(timer);
  timer = null;
  const address = route();
  const view = VIEWS.find(({path}) => path === address.view);
  const verdict = clusterVerdict();
  document.title = `${part("status")?.cluster ?? "sotto"}: ${verdict.title.toLowerCase()}` +
    (verdict.lost ? `, ${verdict.lost}` : "") +
    (["warning", "critical"].includes(nodeLevel()) ? `, node ${nodeLevel()}` : "");
  if (document.hidden) return;
  document.body.classList.toggle("stale", Boolean(outage()));
  drawSidebar(view, verdict);
  render(banner, outageBanner());
  const path = href(address.view, address.name);
  if (shownPath !== null && path !== shownPath) {
    main.replaceChildren();
    main.focus({preventScroll: true});
    scrollTo(0, 0);
  }
  shownPath = path;
  render(main, ((address.name ? view?.item : view?.list) ?? notFoundView)(address));
}

function drawSoon() {
  timer ??= setTimeout(draw, REDRAW_DELAY_MS);
}

try {
  document.documentElement.dataset.theme = localStorage.getItem("sotto-theme") ?? "";
} catch {
  // The browser forbids storage, so the theme follows the system.
}
document.getElementById("skip").onclick = () => main.focus();
addEventListener("hashchange", draw);
addEventListener("redraw", drawSoon);
document.addEventListener("visibilitychange", drawSoon);
setInterval(drawSoon, 1000);
start(drawSoon);
draw();
