// Mirrors, the volumes, and the snapshots and schedules of one of them.
import { get, post } from "../js/api.js";
import { confirmChange } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { textField, toBytes } from "../js/limits.js";
import { flushCard, head, table, tag } from "../js/parts.js";

const kStateKind = { ok: "ok", sending: "info", late: "warn", failed: "bad" };
const when = (seconds) => (f.n(seconds) ? f.dateTime(seconds * 1000) : "–");

const named = (one) => (one.held ? h("span", { class: "row" }, one.name, tag("info", "on hold")) : one.name);

// The master recognises a repeat by its token.
async function complete(change) {
  const token = btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(16))));
  while ((await post("snapshots", { ...change, token })).unfinished) await new Promise((resolve) => { setTimeout(resolve, 200); });
}

const take = (volume) => confirmChange({
  title: `Take a snapshot of ${volume.path}`,
  fields: (state) => textField(state, "name", "Name", { required: true }),
  apply: (state) => complete({ action: "CREATE", volume: volume.id, name: toBytes(state.name) }).then(() => `The snapshot ${state.name} was taken.`),
  label: "Take",
});

const restore = (volume, snapshot) => confirmChange({
  title: `Restore ${volume.path} to ${snapshot.name}`,
  text: "All changes since then are lost, unless a later snapshot has them. Stop the programs that have its files open.",
  apply: () => complete({ action: "RESTORE", volume: volume.id, id: snapshot.id }).then(() => `${volume.path} was restored to ${snapshot.name}.`),
  label: "Restore",
  danger: true,
});

const mirrors = (volumes) => flushCard("Mirrors", null, table(
  [{ title: "Volume", text: true }, { title: "Other end", text: true }, { title: "ID", wide: true }, { title: "State" }, { title: "Lag", num: true },
   { title: "Sent", num: true, wide: true }, { title: "Problem", text: true }],
  volumes.flatMap((volume) => volume.mirrors.map((one) => [
    volume.path, `${one.incoming ? "from" : "to"} ${one.peer}`, one.id, tag(kStateKind[one.state] || "idle", one.state),
    f.duration(f.n(one.lag_seconds)), f.bytes(one.sent_bytes), one.error || "–"])),
  "There are no mirrors; start one with cairn mirror run"));

const summary = (volumes) => flushCard("Volumes", null, table(
  [{ title: "Volume", text: true }, { title: "Snapshots", num: true }, { title: "They hold", num: true }, { title: "Limit", num: true, wide: true },
   { title: "Newest" }, { title: "State" }, { title: "" }],
  volumes.map((one) => [
    h("a", { href: `#/snapshots?volume=${one.id}`, "data-volume": one.path }, one.path), f.count(one.count),
    f.bytes(one.snapshot_bytes), f.n(one.snapshot_quota_bytes) ? f.bytes(one.snapshot_quota_bytes) : "–", when(one.newest_unix_seconds),
    h("span", { class: "row" }, one.read_only ? "read-only" : "writable", one.failing_schedules > 0 && tag("warn", "a schedule fails")),
    h("button", { "data-take": one.path, onclick: () => take(one) }, "Take…")])));

const details = (volume, { snapshots, schedules }) => [
  flushCard(`Schedules of ${volume.path}`, null, table(
    [{ title: "Name", text: true }, { title: "Every", num: true }, { title: "Keeps", num: true }, { title: "Problem", text: true }],
    schedules.map((one) => [named(one), f.duration(f.n(one.every_seconds)), f.count(one.keep), one.failure || "–"]),
    "There are none")),
  flushCard(`Snapshots of ${volume.path}`, "newest first", table(
    [{ title: "Name", text: true }, { title: "Taken" }, { title: "Frees", num: true }, { title: "Origin", text: true }, { title: "" }],
    snapshots.map((one) => [named(one), when(one.created_unix_seconds), (one.unique_bytes ?? null) === null ? "–" : f.bytes(one.unique_bytes),
      one.received ? "received" : one.schedule ? `schedule ${one.schedule}`
        : volume.mirrors.some(({ id }) => one.name.startsWith(`mirror-${id}-`)) ? "mirror" : "command",
      !volume.read_only && h("button", { "data-restore": one.name, onclick: () => restore(volume, one) }, "Restore…")]).reverse(),
    "There are none")),
];

export default {
  title: "Snapshots",
  load: (route) => get("snapshots", { volume: route.query.get("volume") || undefined }),
  view: ({ data, status, route }) => {
    const volumes = [{ id: "0", name: "" }, ...status.volumes || []].map((one) => (
      status.snapshots?.find(({ id }) => id === one.id) || { snapshot_bytes: 0, ...one, path: `/${one.name}`, count: 0, mirrors: [] }));
    const chosen = volumes.find((one) => one.id === (route.query.get("volume") || "0"));
    return [head("Snapshots"), mirrors(volumes), summary(volumes), ...(chosen ? details(chosen, data) : [])];
  },
};
