// Mirrors, the volumes that have snapshots, and the snapshots and schedules of one of them.
import { get } from "../js/api.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { flushCard, head, table, tag } from "../js/parts.js";

const kStateKind = { ok: "ok", sending: "info", late: "warn", failed: "bad" };
const when = (seconds) => (f.n(seconds) ? f.dateTime(seconds * 1000) : "–");

const mirrors = (volumes) => flushCard("Mirrors", null, table(
  [{ title: "Volume", text: true }, { title: "Other end", text: true }, { title: "ID", wide: true }, { title: "State" }, { title: "Lag", num: true },
   { title: "Sent", num: true, wide: true }, { title: "Problem", text: true }],
  volumes.flatMap((volume) => volume.mirrors.map((one) => [
    volume.path, `${one.incoming ? "from" : "to"} ${one.peer}`, one.id, tag(kStateKind[one.state] || "idle", one.state),
    f.duration(f.n(one.lag_seconds)), f.bytes(one.sent_bytes), one.error || "–"])),
  "There are no mirrors; start one with cairn mirror run"));

const summary = (volumes) => flushCard("Volumes", null, table(
  [{ title: "Volume", text: true }, { title: "Snapshots", num: true }, { title: "Newest" }, { title: "State" }],
  volumes.map((one) => [
    h("a", { href: `#/snapshots?volume=${one.id}`, "data-volume": one.path }, one.path), f.count(one.count), when(one.newest_unix_seconds),
    h("span", { class: "row" }, one.read_only ? "read-only" : "writable", one.failing_schedules > 0 && tag("warn", "a schedule fails"))]),
  "There are no snapshots; take one with cairn snapshot create"));

const details = ({ path, mirrors: links }, { snapshots, schedules }) => [
  flushCard(`Schedules of ${path}`, null, table(
    [{ title: "Name", text: true }, { title: "Every", num: true }, { title: "Keeps", num: true }, { title: "Problem", text: true }],
    schedules.map((one) => [one.name, f.duration(f.n(one.every_seconds)), f.count(one.keep), one.failure || "–"]),
    "There are none")),
  flushCard(`Snapshots of ${path}`, "newest first", table(
    [{ title: "Name", text: true }, { title: "Taken" }, { title: "Origin", text: true }],
    snapshots.map((one) => [one.name, when(one.created_unix_seconds),
      one.received ? "received" : one.schedule ? `schedule ${one.schedule}`
        : links.some(({ id }) => one.name.startsWith(`mirror-${id}-`)) ? "mirror" : "command"]).reverse(),
    "There are none")),
];

export default {
  title: "Snapshots",
  load: (route) => get("snapshots", { volume: route.query.get("volume") || undefined }),
  view: ({ data, status, route }) => {
    const volumes = status.snapshots || [];
    const chosen = volumes.find((one) => one.id === (route.query.get("volume") || "0"));
    return [head("Snapshots"), mirrors(volumes), summary(volumes), ...(chosen ? details(chosen, data) : [])];
  },
};
