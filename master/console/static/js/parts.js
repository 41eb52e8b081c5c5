// What several pages show: states, bars, servers, impacts, events.
import { h, s } from "./dom.js";
import * as f from "./format.js";

// A shape for each kind, so that colour is not needed to tell them apart.
const kShapes = {
  ok: "M5 0a5 5 0 1 0 .01 0z",
  warn: "M5 0 10 9.5H0z",
  bad: "M2 0 5 3 8 0l2 2-3 3 3 3-2 2-3-3-3 3-2-2 3-3-3-3z",
  info: "M0 1h10v8H0z",
  idle: "M5 0a5 5 0 1 0 .01 0zM5 2a3 3 0 1 1-.01 0z",
};
const shape = (kind) => s("svg", { viewBox: "0 0 10 10", "aria-hidden": "true" },
                          s("path", { d: kShapes[kind] || kShapes.idle, "fill-rule": "evenodd" }));

export const tag = (kind, text, more = "") => h("span", { class: `tag ${kind} ${more}`.trim() }, shape(kind), text);
export const dot = (kind) => h("span", { class: `dot ${kind}` }, shape(kind));

export const card = (title, aside, ...children) =>
  h("section", { class: "card" }, title && h("h2", {}, title, aside && h("span", { class: "aside" }, aside)), children);
export const flushCard = (title, aside, ...children) =>
  h("section", { class: "card flush" }, title && h("h2", {}, title, aside && h("span", { class: "aside" }, aside)), children);
export const empty = (text) => h("p", { class: "empty" }, text);
export const head = (title, ...actions) =>
  h("div", { class: "page-head" }, h("h1", {}, title), actions.length ? h("div", { class: "actions" }, actions) : null);

export function facts(pairs) {
  return h("dl", { class: "facts" }, pairs.filter((pair) => pair && pair[1] !== undefined && pair[1] !== null && pair[1] !== "")
    .map(([name, value]) => [h("dt", {}, name), h("dd", {}, value)]));
}
// [name, number, kind when it is not zero]
export function counts(rows) {
  return h("dl", { class: "counts" }, rows.map(([name, value, kind]) =>
    [h("dt", {}, name), h("dd", { class: f.n(value) === 0 ? "zero" : kind || "" }, f.count(value))]));
}

// A column with `sort` has a button for a title, and the one that orders the rows has `order`.
export function table(columns, rows, none) {
  if (rows.length === 0) return empty(none || "Nothing here");
  return h("div", { class: "scroll" }, h("table", {},
    h("thead", {}, h("tr", {}, columns.map((column) =>
      h("th", { class: [column.num && "num", column.wide && "wide"].filter(Boolean).join(" ") || undefined, scope: "col", "aria-sort": column.order },
        column.sort ? h("button", { class: "plain", type: "button", "data-sort": column.title, onclick: column.sort }, column.title) : column.title)))),
    h("tbody", {}, rows.map((row) => h("tr", {}, row.map((cell, i) =>
      h("td", { "data-label": (i > 0 || columns[i].num) && columns[i].title || undefined, class: [columns[i].num && "num", columns[i].wide && "wide", columns[i].text && "text"].filter(Boolean).join(" ") || undefined }, cell)))))));
}

// How full: above 80 and 90 percent it is told by colour, and by the number beside it.
const fullness = (share) => (share >= 0.9 ? "bad" : share >= 0.8 ? "warn" : "");
export function bar(share, { thin = false, label = "", kind, rest = 0, mark } = {}) {
  const width = (value) => `${Math.min(100, Math.max(value > 0 ? 0.7 : 0, value * 100)).toFixed(1)}%`;
  return h("span", { class: `bar ${thin ? "thin" : ""} ${kind ?? fullness(share + rest)}`.trim(), role: "img",
                     "aria-label": label || `${Math.round(share * 100)} %` },
           h("i", { style: { width: width(share) } }),
           rest > 0 && h("i", { class: "rest", style: { left: width(share), width: width(rest) } }),
           mark !== undefined && h("i", { class: "mark", style: { left: width(mark) } }));
}

// Space of disks, for every page: what chunks take, Cairn's overhead, what others take, and what is free above the reserves.
// As in the status, a file system counts once, and a failed disk not at all.
export function space(disks) {
  const working = disks.filter((disk) => !["failed", "read-only", "missing"].includes(disk.state));
  const its = { total: 0, free: 0, used: 0, own: 0, others: 0 }, systems = new Map();
  for (const disk of working) {
    const key = disk.file_system || disk;
    systems.set(key, { ...disk, used: (systems.get(key)?.used ?? 0) + f.n(disk.used_bytes) });
  }
  for (const { used, dedicated, total_bytes: total, free_bytes: free, reserve_bytes: reserve } of systems.values()) {
    const kept = Math.min(f.n(free), f.n(reserve)), rest = Math.max(0, f.n(total) - f.n(free) - used);
    its.total += f.n(total);
    its.free += f.n(free) - kept;
    its.used += used;
    its.own += kept + (dedicated ? rest : 0);
    its.others += dedicated ? 0 : rest;
  }
  return its;
}
export const takenText = (its) =>
  `${f.bytes(its.used)} by chunks, ${f.bytes(its.own)} of overhead${its.others ? `, ${f.bytes(its.others)} by others` : ""}`;
export function spaceBar(disks, options = {}) {
  const its = space(disks);
  const share = (bytes) => (its.total ? bytes / its.total : 0);
  return bar(share(its.used), { ...options, rest: share(its.own + its.others),
                                label: `${takenText(its)}; ${f.bytes(its.free)} free of ${f.bytes(its.total)}` });
}

export const securityMode = (status) => status.security || "open";
export const healthKind = (health) => ({ healthy: "ok", degraded: "warn", unavailable: "bad" }[health] || "idle");
export const diskKind = (state) => ({ ok: "ok", full: "warn", amnesic: "warn", draining: "info", drained: "info",
                                        missing: "bad", failed: "bad", "read-only": "bad", hung: "bad" }[state] || "idle");
export function serverKind(server) {
  if (server.state !== "up") return server.mode === "maintenance" ? "warn" : "bad";
  const disk = server.disks.some((one) => diskKind(one.state) === "bad");
  return disk || server.unreachable ? "bad" : server.mode !== "in service" || server.downs_last_hour >= 3 || server.slow ? "warn" : "ok";
}
// One phrase for each state but "ok": after a power cut, all disks of a server have the same.
export function diskNotes({ disks }) {
  return [...new Set(disks.map((disk) => disk.state))].filter((state) => state !== "ok").map((state) => {
    const those = disks.filter((disk) => disk.state === state);
    return those.length === 1 ? `disk ${those[0].path} is ${state}` : `${those.length} disks are ${state}`;
  });
}
export const stateTag = (server) => tag(server.state === "up" ? "ok" : serverKind(server), server.state);
export function modeText(server) {
  const left = f.n(server.maintenance_left_ms);
  return server.mode + (left ? ` for ${f.duration(left / 1000)}` : "");
}
export const serverLink = (id) => h("a", { href: `#/server/${id}` }, f.serverName(id));
export const serverLinks = (ids) => ids.map((id, i) => [i ? ", " : "", serverLink(id)]);
export const hostName = (server) => server.host_name || server.address.replace(/:\d+$/, "");
export const place = (server) => [server.zone, server.rack].filter(Boolean).join(" / ") || "–";

const kSeverity = { error: "bad", critical: "bad", warning: "warn", info: "info", notice: "info" };
export const severityKind = (severity) => kSeverity[severity] || "idle";
export function eventRow(event) {
  return h("li", { class: "row", "data-key": event.number }, dot(severityKind(event.severity)),
           h("span", { class: "muted nowrap" }, f.clock(event.unix_ms)), h("span", { class: "grow event-text" }, event.text));
}

const kMember = { current: "ok", stale: "warn", "read-only": "warn", missing: "bad", corrupt: "bad", unreachable: "bad", tombstone: "info" };
const kChunk = { sealed: "ok", open: "info", recovering: "warn", deleting: "info", damaged: "bad" };
export const memberKind = (state) => kMember[state] || "idle";
export const chunkTag = (chunk) => tag(kChunk[chunk.state] || "idle", chunk.state);
export const isFragment = (member) => Number.isInteger(member.fragment);

export const memberTags = (chunk) => h("span", { class: "row" }, chunk.members.map((member) =>
  h("span", { title: member.state }, tag(memberKind(member.state), f.serverName(member.server)))),
  chunk.members.some(isFragment) && h("span", { class: "muted" }, "fragments"));

// What the absence of servers means; `refusals` say why a change is refused. Only what applies to `action` is shown.
export function impactView(impact, refusals = [], action = "") {
  if (!impact) return null;
  const drain = action === "SERVER_DRAIN", pause = action === "SERVER_MAINTENANCE";
  const files = (count) => (f.n(count) ? ` (${impact.files_incomplete ? "at least " : ""}${f.plural(count, "file")})` : "");
  const eta = f.n(impact.eta_seconds) ? `, about ${f.about(impact.eta_seconds)} at the speed measured so far` : "";
  return h("div", { class: "stack impact" },
    refusals.length
      ? h("div", { class: "note bad" }, h("p", {}, h("b", {}, "Refused, because")), refusals.map((why) => h("p", {}, why)))
      : null,
    counts([
      [`chunks with a copy there (${f.bytes(impact.bytes)})`, impact.chunks],
      ...(drain ? [] : [
        ["with fewer copies than their policy asks for", impact.chunks_below_policy, "warn"],
        [`that could not be written${files(impact.files_unwritable)}`, impact.chunks_unwritable, "bad"],
        [`that could not be read${files(impact.files_unreadable)}`, impact.chunks_unreadable, "bad"],
      ]),
      ...(drain || pause ? [] : [[`that would be lost${files(impact.files_lost)}`, impact.chunks_lost, "bad"]]),
      ...(pause ? [] : [["that find no other server", impact.chunks_homeless, "bad"]]),
    ]),
    !pause && impact.missing_room && !refusals.some((why) => why.includes(impact.missing_room)) && h("p", { class: "note bad" }, impact.missing_room),
    !pause && impact.fit_estimated && f.n(impact.chunks_homeless) > 0 &&
      h("p", { class: "muted small" }, "What finds no other server is estimated, by the strictest policy that the chunks may have."),
    drain && h("p", { class: "small" }, "No chunk has fewer copies meanwhile."),
    !pause && h("p", { class: "muted small" }, `${f.bytes(impact.bytes_to_copy)} to copy, ${f.bytes(impact.free_bytes_elsewhere)} free on the other servers${eta}`),
    impact.example_paths.length && (impact.example_kind === "homeless" ? !pause : !drain)
      ? h("div", { class: "small" }, h("p", { class: "muted" }, `${pause ? "affected" : impact.example_kind}, for example:`),
          impact.example_paths.map((path) => h("p", {}, h("code", {}, path))))
      : null);
}

// One of a few, as buttons side by side.
export function segments(label, options, chosen, choose) {
  return h("span", { class: "segments", role: "group", "aria-label": label }, options.map(([value, text]) =>
    h("button", { type: "button", "aria-pressed": String(value === chosen), onclick: () => choose(value) }, text)));
}
