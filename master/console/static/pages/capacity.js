// Space by rack, its history with that of the health, and when the disks will be full.
import { get } from "../js/api.js";
import { chart } from "../js/chart.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { card, flushCard, head, healthKind, place, segments, space, spaceBar, table, tag } from "../js/parts.js";

const kDayMs = 86400000, kPeriodMs = 60000;
const kRanges = [[7, "7 days"], [30, "30 days"], [90, "90 days"]];
const kHealths = ["healthy", "degraded", "unavailable"];
const state = { days: 30, history: { t: [] }, due: 0 };

async function load() {
  if (performance.now() < state.due) return;
  state.history = await get("capacity");
  state.due = performance.now() + kPeriodMs;
}

function forecast(status) {
  const when = f.n(status.full_unix_seconds) * 1000;
  if (!when) return state.history.t.length < 24 ? "A forecast needs a day of history." : "At the growth of the last 30 days, the disks will not fill up.";
  return ["At the growth of the last 30 days, the disks will be full on ", h("b", { class: "nowrap" }, f.date(when)), "."];
}

function racks(servers) {
  const names = [...new Set(servers.map(place))].sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  const row = (name, members) => {
    const disks = members.flatMap((server) => server.disks), its = space(disks);
    return [name, `${members.filter((server) => server.state === "up").length} of ${members.length}`, f.count(disks.length), spaceBar(disks),
      f.bytes(its.used), f.bytes(its.own), f.bytes(its.others), f.bytes(its.free), f.bytes(its.total)];
  };
  return flushCard("Racks", "overhead: reserves, indexes, and space that is being given back", h("div", { class: "dense" }, table([
    { title: "Zone / rack", text: true }, { title: "Servers up", num: true }, { title: "Disks", num: true, wide: true }, { title: "Use" },
    { title: "Chunks", num: true }, { title: "Overhead", num: true, wide: true }, { title: "Others", num: true, wide: true },
    { title: "Free", num: true }, { title: "Capacity", num: true },
  ], [...names.length > 1 ? names.map((name) => row(name, servers.filter((server) => place(server) === name))) : [],
    row(h("b", {}, "All"), servers)])));
}

// One mark for each day, in the colour of its worst hour.
function healthStrip(now, { t, health }) {
  const worst = new Map();
  t.forEach((time, i) => worst.set(f.date(time), Math.max(worst.get(f.date(time)) ?? 0, kHealths.indexOf(health[i]))));
  const days = Array.from({ length: state.days }, (_, i) => f.date(now - (state.days - 1 - i) * kDayMs));
  const hours = (name) => (health || []).filter((one) => one === name).length;
  return h("div", { class: "stack" },
    h("p", { class: "row" }, kHealths.map((name) => tag(healthKind(name), `${name}: ${f.plural(hours(name), "hour")}`))),
    h("div", { class: "strip", role: "img", "aria-label": "The worst health of each day" }, days.map((day) =>
      h("i", { class: healthKind(kHealths[worst.get(day)]), title: `${day}: ${kHealths[worst.get(day)] ?? "not recorded"}` }))),
    h("p", { class: "row between muted small" }, h("span", {}, days[0]), h("span", {}, days.at(-1))));
}

export default {
  title: "Capacity",
  enter() { state.due = 0; },
  load,
  view({ status, render }) {
    const now = f.n(status.unix_ms), from = state.history.t.findIndex((time) => time >= now - state.days * kDayMs);
    const shown = Object.fromEntries(Object.entries(state.history).map(([name, values]) => [name, from < 0 ? [] : values.slice(from)]));
    const of = (name, values) => ({ name, values: values || [], format: f.bytes });
    const common = { times: shown.t, seconds: (state.days * kDayMs) / 1000, binary: true, none: "A value is recorded every hour" };
    return [
      head("Capacity"),
      h("p", {}, forecast(status)),
      racks(status.servers),
      head("History", segments("Range", kRanges, state.days, (days) => { state.days = days; render(); })),
      h("div", { class: "grid two" },
        card("Chunks and capacity", "copies included",
          chart({ ...common, name: "Chunks and capacity", series: [of("chunks", shown.chunk_bytes), of("capacity", shown.raw_bytes)] })),
        card("Free", "above the reserves", chart({ ...common, name: "Free", series: [of("free", shown.raw_free_bytes)] }))),
      card("Health", "the worst of each day", healthStrip(now, shown)),
    ];
  },
};
