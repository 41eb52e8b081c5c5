// The shell: which page is shown, asking again every two seconds, what the header says, and the state of
// "no answer". Pages (pages/*.js) are objects:
//   title                        in the browser's tab; may be a function of the route
//   async load(route)            asks for what only this page needs
//   view(context)                what to show; context has status, group, data, route, refresh, render
//   period                       milliseconds between two loads (default: each round)
import { get, loadSession, loggedIn, loginName, logout } from "./api.js";
import { askForToken } from "./dialogs.js";
import { h, show } from "./dom.js";
import * as f from "./format.js";
import { card, head, healthKind, securityMode, tag } from "./parts.js";
import activity from "../pages/activity.js";
import capacity from "../pages/capacity.js";
import chunk from "../pages/chunk.js";
import events from "../pages/events.js";
import files from "../pages/files.js";
import identities from "../pages/identities.js";
import s3 from "../pages/s3.js";
import masters from "../pages/masters.js";
import overview from "../pages/overview.js";
import policy from "../pages/policy.js";
import quotas from "../pages/quotas.js";
import rebalance from "../pages/rebalance.js";
import rollbacks from "../pages/rollbacks.js";
import server from "../pages/server.js";
import servers from "../pages/servers.js";
import sessions from "../pages/sessions.js";
import snapshots from "../pages/snapshots.js";
import topology from "../pages/topology.js";
import trash from "../pages/trash.js";
import volumes from "../pages/volumes.js";

const kRoundMs = 2000;
const kPages = { overview, capacity, topology, masters, servers, server, rebalance, files, chunk, policy, events, sessions,
                 volumes, quotas, snapshots, trash, identities, s3, activity, rollbacks };
const kNav = [["overview", "Overview"], ["capacity", "Capacity"], ["topology", "Topology"], ["servers", "Servers"], ["masters", "Masters"],
              ["rebalance", "Rebalance"], ["files", "Files"], ["policy", "Policy"], ["volumes", "Volumes"], ["quotas", "Quotas"],
              ["snapshots", "Snapshots"], ["trash", "Trash"], ["identities", "Identities"], ["s3", "S3"],
              ["activity", "Activity"], ["events", "Events"], ["sessions", "Sessions"]];
const kBelongsTo = { server: "servers", chunk: "files", rollbacks: "files" };

const at = (id) => document.getElementById(id);
const app = { status: null, group: null, groupIsFresh: false, data: null, error: null, locked: false, route: null, lost: null, answered: 0, loadedAt: 0, visit: 0 };

// This master answers but no leader does. The masters are then shown in place of a page that has nothing to show.
const leaderless = () => Boolean(app.lost && app.groupIsFresh && app.group.etcd);
const showsOnlyMasters = () => leaderless() && (app.route.page === "masters" || !app.status || (kPages[app.route.page].load && app.data === null));

// "#/server/3?tab=x" -> {page, argument, query}
function parseRoute() {
  const [path, query] = (location.hash || "#/overview").slice(1).split("?");
  const [page, ...rest] = path.split("/").filter(Boolean);
  return { page: kPages[page] ? page : "overview", argument: rest.map(decodeURIComponent).join("/"),
           query: new URLSearchParams(query || "") };
}

function drawFrame() {
  const chosen = kBelongsTo[app.route.page] || app.route.page;
  show(at("nav"), kNav.map(([page, title]) =>
    h("a", { href: `#/${page}`, "aria-current": page === chosen ? "page" : undefined }, title)));
  at("theme").textContent = window.cairnTheme.dark() ? "Light" : "Dark";
  at("theme").title = "Switch between the light and the dark theme";
  at("login").textContent = loggedIn() ? "Log out" : "Log in";
  at("login").title = loggedIn() ? `${loginName() || "An administrator"} is logged in` : "Changes need a login";
}

function drawHeadline() {
  if (leaderless()) return show(at("headline"), tag("bad", "unavailable"), h("a", { class: "detail", href: "#/masters" }, "no leader"));
  if (!app.status) return;
  const { status } = app;
  const up = status.servers.filter((one) => one.state === "up").length;
  show(at("headline"), tag(app.lost ? "idle" : healthKind(status.health), app.lost ? "unknown" : status.health),
       !app.lost && status.warnings.length > 0 && h("a", { id: "warnings", href: "#/", title: status.warnings.join("\n") },
         tag("warn", [`${status.warnings.length}`, h("span", { class: "wide" }, status.warnings.length === 1 ? "\u00a0warning" : "\u00a0warnings")])),
       securityMode(status) !== "enforced" && h("a", { id: "open", class: "wide", href: "#/identities" }, tag("warn", "open cluster")),
       h("span", { class: "detail narrow" }, `${up}/${status.servers.length} up`),
       h("span", { class: "detail wide" }, h("span", { id: "up" }, `${up} of ${status.servers.length} servers up`), h("span", {}, ` · cluster ${status.cluster_id.slice(0, 8)} · Cairn ${status.version}`)));
}

function drawBanner() {
  const banner = at("banner");
  banner.hidden = !app.lost;
  at("main").classList.toggle("stale", Boolean(app.lost) && !showsOnlyMasters());
  if (!app.lost) return;
  const since = app.answered ? `since ${f.clock(app.answered)} (${f.about((Date.now() - app.answered) / 1000)})` : "so far";
  if (leaderless()) {
    banner.textContent = `No leader has answered ${since}. ` + (showsOnlyMasters()
      ? `Below is what ${app.group.answered_by} sees now.` : "Below is what was known then; the page Masters says why.");
    return;
  }
  banner.textContent = `${app.lost} ${since}. ${app.status ? "Below is what was known then; " : ""}asking again every two seconds.`;
}

export function render() {
  drawFrame();
  drawHeadline();
  drawBanner();
  const page = kPages[app.route.page];
  const title = typeof page.title === "function" ? page.title(app.route) : page.title;
  document.title = `${title} · Cairn`;
  let content;
  if (showsOnlyMasters()) {
    content = masters.view(app);
  } else if (app.locked) {
    content = [head(title), card(null, null, h("div", { class: "row between" }, "This page is shown only to administrators.",
      h("button", { class: "primary", type: "button", "data-login": true, onclick: () => askForToken(refresh) }, "Log in")))];
  } else if (app.error) {
    content = [h("div", { class: "page-head" }, h("h1", {}, title)), h("p", { class: "note bad", role: "alert" }, app.error)];
    if (page.failed) content = page.failed({ ...app, refresh, render });
  } else if (!app.status || (page.load && app.data === null)) {
    content = app.lost ? [] : h("p", { class: "muted" }, "Loading…");
  } else {
    content = page.view({ ...app, refresh, render });
  }
  show(at("page"), content);
  at("page").dataset.page = app.route.page;
  at("page").dataset.ready = String(showsOnlyMasters() || (Boolean(app.status) && (!page.load || app.data !== null || app.locked || Boolean(app.error))));
}

// This master's own view: the status has the leader's.
async function loadGroup() {
  const group = await get("masters").catch(() => null);
  app.groupIsFresh = group !== null;
  app.group = group || app.group;
}

// One look at the cluster. What an earlier page asked for is not shown on a later one.
async function look(force) {
  const visit = app.visit, page = kPages[app.route.page];
  const groupLoaded = loadGroup();
  try {
    const due = page.load && (force || app.data === null || Date.now() - app.loadedAt >= (page.period || 0));
    const [status, data] = await Promise.all([
      get("status"),
      due ? page.load(app.route).then((loaded) => ({ loaded }), (error) => ({ error })) : null,
      groupLoaded,
    ]);
    // It started anew, and its logins ended.
    if (app.status && app.status.incarnation !== status.incarnation) await loadSession().catch(() => {});
    app.status = status;
    // The login expired, or its identity was revoked.
    if (status.without_names && loggedIn()) await loadSession().catch(() => {});
    f.noteServerNames(status.servers);
    app.lost = null;
    app.answered = Date.now();
    if (visit !== app.visit) return;
    if (data) app.locked = data.error?.status === 401;
    if (app.locked) {
      app.data = null;
    } else if (data?.error) {
      if (data.error.unreachable) throw data.error;
      app.error = data.error.message;
    } else if (data) {
      app.error = null;
      app.data = data.loaded;
      app.loadedAt = Date.now();
    }
  } catch (error) {
    await groupLoaded;
    if (error.status === 401) {
      app.lost = "Log in to see the cluster: no login";
      askForToken(refresh);
    } else {
      app.lost = error.unreachable ? "No answer from the master" : `The master refuses to answer (${error.message})`;
    }
  }
  if (visit === app.visit) render();
}

export const refresh = () => look(true);

let timer = 0;
async function round() {
  clearTimeout(timer);
  if (!document.hidden) await look(false);
  timer = setTimeout(round, kRoundMs);
}

function visit() {
  app.route = parseRoute();
  app.visit++;
  app.data = null;
  app.error = null;
  app.locked = false;
  kPages[app.route.page].enter?.(app.route);
  render();
  scrollTo(0, 0);
  document.querySelector(".nav [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  look(true);
}

at("theme").onclick = () => { window.cairnTheme.toggle(); render(); };
at("login").onclick = async () => {
  if (!loggedIn()) return askForToken(refresh);
  await logout().catch(() => {});
  refresh();
};
addEventListener("hashchange", visit);
document.addEventListener("visibilitychange", () => { if (!document.hidden) round(); });
setInterval(() => { if (app.lost) drawBanner(); }, 1000);

await loadSession().catch(() => {});
visit();
timer = setTimeout(round, kRoundMs);
