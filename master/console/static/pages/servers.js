// All chunkservers in a table.
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { diskNotes, flushCard, head, modeText, place, serverLink, space, spaceBar, stateTag, table, tag } from "../js/parts.js";

const kTrafficMs = 12000;  // several heartbeats
const state = { removed: false, seen: [] };

// Bytes per second of each server's clients, between this status and one of some seconds ago.
function trafficMeter(status) {
  const now = f.n(status.unix_ms);
  state.seen = state.seen.filter((old) => f.n(old.unix_ms) < now && f.n(old.unix_ms) > now - kTrafficMs && old.incarnation === status.incarnation);
  const before = state.seen[0];
  state.seen.push(status);
  return (server, field) => {
    const old = before?.servers.find((one) => one.server === server.server);
    if (server.state !== "up" || old?.state !== "up") return "–";
    const ms = now - f.n(server.last_heartbeat_ms) - (f.n(before.unix_ms) - f.n(old.last_heartbeat_ms));
    return ms < 500 ? "–" : f.rate((Math.max(0, f.n(server.traffic?.[field]) - f.n(old.traffic?.[field])) * 1000) / ms);
  };
}

function note(server) {
  const notes = [];
  if (server.mode_reason) notes.push(server.mode_reason);
  if (server.downs_last_hour) notes.push(`${server.downs_last_hour} × down within the hour`);
  if (server.unreachable) notes.push("unreachable at its address");
  if (server.slow) notes.push(`slow: ${server.slow}`);
  return [...notes, ...diskNotes(server)].join("; ");
}

export default {
  title: "Servers",
  view({ status, render }) {
    const all = [...status.servers, ...(state.removed ? status.removed_servers : [])];
    const traffic = trafficMeter(status);
    const rows = all.map((server) => {
      const its = space(server.disks);
      return [
        h("div", {}, serverLink(server.server), h("div", { class: "muted nowrap" }, server.address)),
        server.mode === "removed" ? tag("idle", "removed")
          : h("span", { class: "row" }, stateTag(server), server.mode !== "in service" && tag("warn", modeText(server))),
        h("span", { class: "nowrap" }, place(server)), f.count(server.chunks), spaceBar(server.disks), f.bytes(its.free), f.bytes(its.total),
        traffic(server, "read_bytes"), traffic(server, "written_bytes"), `${(server.load / 10).toFixed(1)} %`,
        h("span", { class: "muted" }, note(server)),
      ];
    });
    return [
      head("Servers", status.removed_servers.length > 0 &&
        h("label", { class: "check" }, h("input", { type: "checkbox", onchange: (event) => { state.removed = event.target.checked; render(); } }), "Also removed ones")),
      flushCard(null, null, h("div", { class: "dense" }, table([
        { title: "Server" }, { title: "State" }, { title: "Zone / rack", wide: true }, { title: "Chunks", num: true, wide: true }, { title: "Disks" },
        { title: "Free", num: true }, { title: "Capacity", num: true, wide: true }, { title: "Read", num: true }, { title: "Written", num: true },
        { title: "Load", num: true, wide: true }, { title: "Note", wide: true },
      ], rows, "No chunkserver has joined yet"))),
    ];
  },
};
