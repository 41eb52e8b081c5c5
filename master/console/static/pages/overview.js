// The state of the cluster on one screen.
import { chart } from "../js/chart.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { kRanges, Series } from "../js/history.js";
import { bar, card, counts, diskNotes, dot, eventRow, facts, head, healthKind, segments, serverKind, serverLink, space, spaceBar, tag, takenText, securityMode } from "../js/parts.js";

const history = new Series();
const state = { seconds: 300 };

// A value that is too long for its card breaks between its clauses.
const clauses = (text) => text.split(/(?<=,) /).map((clause, i) => [i > 0 && " ", h("span", { class: "clause" }, clause)]);
const figures = (pairs) => facts(pairs.filter(Boolean).map(([name, value]) => [name, typeof value === "string" ? clauses(value) : value]));

function health(status) {
  const notes = [...status.reasons.map((text) => ["bad", text]), ...status.warnings.map((text) => ["warn", text])];
  return card(null, null, h("div", { class: "stack" },
    h("div", {}, tag(healthKind(status.health), status.health, "large")),
    notes.length
      ? h("ul", { class: "list reasons" }, notes.map(([kind, text]) => h("li", { class: `note ${kind}` }, text)))
      : h("p", { class: "muted" }, "All servers are up, every chunk has the copies that its policy asks for."),
    f.n(status.rolled_back_files) > 0 && h("a", { href: "#/rollbacks" }, "Show the rolled-back files"),
    securityMode(status) !== "enforced" && h("p", { class: "muted small" }, "This cluster is ", h("a", { href: "#/identities" }, "open"),
      ": anybody who reaches it can read and write all files."),
    status.notes.map((text) => h("p", { class: "muted small" }, text)),
    f.n(status.grace_left_ms) > 0 &&
      h("p", { class: "note warn" }, `${status.master_group?.etcd ? "The leader changed" : "The master restarted"}: new leases are granted in ${f.about(f.n(status.grace_left_ms) / 1000)} at the latest.`)));
}

function capacity(status) {
  const all = f.n(status.usable_bytes), free = f.n(status.usable_free_bytes);
  const disks = status.servers.flatMap((server) => server.disks), raw = space(disks);
  return card("Capacity", `${status.root_policy.replicas} copies, ${status.root_policy.write_quorum} confirm a write`,
    h("div", { class: "stack" },
      h("p", { class: "big" }, f.bytes(free), h("small", {}, ` free of ${f.bytes(all)} usable`)),
      spaceBar(disks),
      figures([
        ["Raw", `${f.bytes(raw.free)} free of ${f.bytes(raw.total)}`],
        ["Taken", takenText(raw)],
        f.n(status.full_unix_seconds) > 0 && ["Full on", h("a", { href: "#/capacity" }, f.date(f.n(status.full_unix_seconds) * 1000))],
        ["Content", `${f.plural(status.inodes, "inode")}, ${f.plural(status.chunks, "chunk")}`],
        ["Trash", f.n(status.trash_files) ? `${f.bytes(status.trash_bytes)} in ${f.plural(status.trash_files, "file")}` : "empty"],
      ])));
}

function chunks(status) {
  return card("Chunks", "most urgent first",
    counts([
      ["damaged", status.chunks_damaged, "bad"],
      ["below quorum", status.chunks_below_quorum, "bad"],
      ["below policy", status.chunks_below_policy, "warn"],
      ["placed against policy", status.chunks_against_policy, "warn"],
      ["to move or reconfigure", status.chunks_misplaced],
      ["being deleted", status.chunks_deleting],
    ]));
}

function job({ kind, unit, done, total, seconds_left: left }) {
  const all = unit === "bytes" ? f.bytes(total) : f.plural(total, unit.slice(0, -1)), share = f.percent(f.n(done), f.n(total));
  return h("div", {},
    h("p", { class: "small" }, clauses(`${kind}: ${share} of ${all}${f.n(left) ? `, about ${f.about(left)} left` : ""}`)),
    bar(f.n(done) / Math.max(1, f.n(total)), { kind: "", label: share }));
}

function work(status) {
  const balance = status.rebalance;
  return card("Repair and balance", null, h("div", { class: "stack" },
    figures([
      ["Copies", h("a", { href: "#/rebalance" }, `${f.count(status.repairs_running)} running, ${f.count(status.repairs_queued)} queued`)],
      ["Repaired", `${f.plural(status.repaired_chunks, "chunk")}, ${f.bytes(f.n(status.repaired_bytes) - f.n(status.moved_bytes))} sent`],
      ["Outvoted", f.plural(status.replicas_outvoted, "replica")],
      ["Disputed", f.plural(status.chunks_disputed, "chunk")],
      ["Moved", `${f.plural(status.moved_chunks, "chunk")}, ${f.bytes(status.moved_bytes)}`],
      ["Balance", h("a", { href: "#/rebalance" }, `${balance.state}${balance.scope && balance.state !== "idle" ? ` (${balance.scope})` : ""}, spread ${balance.spread_percent.toFixed(2)} %`)],
    ]),
    (status.jobs ?? []).map(job)));
}

function coldData(cold) {
  const saved = f.n(cold.saved_bytes), done = f.n(cold.data_bytes), all = done + f.n(cold.cooling_bytes);
  return card("Cold data", null, h("div", { class: "stack" },
    h("p", { class: "big" }, f.bytes(Math.abs(saved)), h("small", {}, saved < 0 ? " more than replicas" : " saved")),
    done < all && bar(done / all, { kind: "", label: f.percent(done, all) }),
    figures([
      ["Coded", `${f.bytes(done)} in ${f.plural(cold.coded_chunks, "chunk")}, stored in ${f.bytes(cold.stored_bytes)}`],
      ["To convert", `${f.plural(cold.cooling_chunks, "chunk")} to fragments, ${f.count(cold.warming_chunks)} to replicas`],
      ["Kept as replicas", f.plural(cold.kept_chunks, "chunk")],
    ])));
}

function attention(status) {
  const rows = [];
  for (const server of status.servers) {
    const kind = serverKind(server);
    if (kind === "ok") continue;
    const why = server.state !== "up"
      ? `down, last heard of ${f.about(f.n(server.last_heartbeat_ms) / 1000)} ago${server.mode === "maintenance" ? ", in maintenance" : ""}`
      : server.unreachable ? `unreachable at ${server.address}`
      : server.mode !== "in service" ? server.mode
      : server.downs_last_hour >= 3 ? `went down ${server.downs_last_hour} times within the hour`
      : server.slow ? `slow: ${server.slow}` : diskNotes(server).join("; ");
    rows.push(h("li", { class: "row", "data-key": server.server }, dot(kind), serverLink(server.server), h("span", { class: "muted" }, why)));
  }
  const up = status.servers.filter((server) => server.state === "up").length;
  return card("Servers", `${up} of ${status.servers.length} up`,
    rows.length ? h("ul", { class: "list" }, rows) : h("p", { class: "muted" }, "None needs attention."));
}

function lastBackup(metadata) {
  if (!f.n(metadata.backup_interval_seconds)) return "not scheduled";
  const seconds = f.n(metadata.last_backup_unix_seconds);
  return seconds ? f.dateTime(seconds * 1000) : "none yet";
}

function metadataCopies(copies) {
  if (!f.n(copies?.wanted)) return "none";
  const hosts = new Set(copies.copies.filter((copy) => copy.state === "current").map((copy) => copy.host));
  const places = hosts.size ? `, on ${[...hosts].join(", ")}` : "";
  return `${copies.current} of ${copies.wanted} current${places}, ${f.duration(f.n(copies.age_seconds))} behind`;
}

function leadership(group) {
  const standbys = group.masters.filter((master) => master.role === "standby").length;
  return h("a", { href: "#/masters" }, `${group.leader}, with ${f.plural(standbys, "standby")}`);
}

function charts(group) {
  const onStandby = group?.etcd && group.leader !== group.answered_by;
  const { t, ...columns } = history.last(state.seconds);
  const common = { times: t, seconds: state.seconds };
  const of = (name, values, format) => ({ name, values: values || [], format });
  return h("div", { class: "grid two" },
    card("Throughput", "copies included",
      chart({ ...common, name: "Throughput", binary: true, series: [of("read", columns.read_bps, f.rate), of("written", columns.write_bps, f.rate)] })),
    card("Requests to the master", null,
      chart({ ...common, name: "Requests", series: [of("requests", columns.operations, f.perSecond)] })),
    card("Latency at the master", "waits included",
      onStandby ? h("p", { class: "muted" }, "Only the leader's console shows this.") :
      chart({ ...common, name: "Latency", series: [of("mean", columns.latency_mean_ms, f.ms), of("99th percentile", columns.latency_p99_ms, f.ms)] })),
    card("Latency at the chunkservers", "mean",
      chart({ ...common, name: "Data latency", series: [of("read", columns.read_ms, f.ms), of("write", columns.write_ms, f.ms)] })),
    card("Repair and moves", null,
      chart({ ...common, name: "Repair", binary: true, series: [of("copied", columns.repair_bps, f.rate)] })),
    card("Chunks below policy", null,
      chart({ ...common, name: "Chunks below policy", series: [of("chunks", columns.below_policy, f.count)] })));
}

export default {
  title: "Overview",
  load: () => history.update(),
  view({ status, group, render }) {
    return [
      h("div", { class: "grid three" }, health(status), capacity(status), chunks(status), work(status), attention(status),
        card("Master", null, figures([
          status.master_group?.etcd && ["Leader", leadership(status.master_group)],
          ["Sessions", h("a", { href: "#/sessions" }, f.n(status.courtesy_sessions) ? `${status.sessions}, and ${status.courtesy_sessions} silent` : String(status.sessions))],
          ["Read leases", `${f.count(status.read_leases)} of ${f.n(status.read_lease_budget) ? f.count(status.read_lease_budget) : "any number"}`],
          ["Log", `entry ${status.log_index}`],
          ["On disk", `up to ${status.durable_index}`],
          ["Version", status.version],
          ["Feature level", `${status.metadata.feature_level} of ${status.metadata.max_feature_level}`],
          ["Last backup", lastBackup(status.metadata)],
          ["Disk copies", metadataCopies(status.metadata.copies)],
          ["Quarantine", `${f.plural(status.metadata.quarantined_replicas, "replica")}, ${f.count(status.metadata.held_replicas)} held`],
        ]))),
      status.cold && coldData(status.cold),
      head("Load", segments("Range", kRanges, state.seconds, (seconds) => { state.seconds = seconds; render(); })),
      charts(group),
      card("Recent events", h("a", { href: "#/events" }, "all events"),
        status.recent_events.length
          ? h("ul", { class: "list" }, [...status.recent_events].reverse().map(eventRow))
          : h("p", { class: "muted" }, status.without_names ? "Log in to see events." : "None yet.")),
    ];
  },
};
