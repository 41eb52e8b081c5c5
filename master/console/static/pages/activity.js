// Who keeps the cluster busy, and which disks are slow.
import { get } from "../js/api.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { flushCard, head, table, tag } from "../js/parts.js";

const numbers = (...titles) => titles.map((title) => ({ title, num: true }));

const busiest = (title, column, rows, name = (row) => row.name) => flushCard(title, "in the last seconds", table(
  [{ title: column, text: true }, ...numbers("Read", "Written", "Reads and writes", "Requests")],
  rows.map((row) => [name(row), f.rate(Math.round(row.read_bytes_per_second)), f.rate(Math.round(row.written_bytes_per_second)),
    f.perSecond(row.data_calls_per_second), f.perSecond(row.requests_per_second)]),
  "None is busy"));

export default {
  title: "Activity",
  load: () => get("activity"),
  view({ data }) {
    return [
      head("Activity"),
      busiest("Busiest clients", "Client", data.clients),
      busiest("Busiest users", "User", data.users),
      busiest("Busiest files", "File", data.files, (row) => h("a", { href: `#/files?inode=${row.id}` }, row.name)),
      flushCard("Slowest disks", "by the time for a small synced write", table(
        [{ title: "Server" }, { title: "Disk", text: true }, ...numbers("Sync", "Its peers", "Queued writes"), { title: "State" }],
        data.disks.map((disk) => [f.serverName(disk.server), disk.path, f.ms(disk.sync_ms), f.ms(disk.peers_ms), String(disk.queued),
          disk.slow ? tag("warn", "slow") : tag("ok", "normal")]),
        "No disk has been measured yet")),
    ];
  },
};
