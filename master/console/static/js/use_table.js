// How full servers are and should be: a line for each, sortable, which unfolds into its disks.
import { h } from "./dom.js";
import * as f from "./format.js";
import { bar, diskKind, dot, place, serverKind, serverLink, space, table } from "./parts.js";

const view = { by: "Server", descending: false, unfolded: new Set() };
const collator = new Intl.Collator("en", { numeric: true });

const share = (row, field) => (row.capacity && row[field] !== undefined ? row[field] / row.capacity : undefined);
const percent = (row, field) => (row[field] === undefined ? !row.path && "–" : f.percent(row[field], row.capacity, 2));
const excess = (row) => (row.target === undefined ? undefined : row.used - row.target);
const signed = (value) => value !== undefined && `${value > 0 ? "+" : value < 0 ? "−" : ""}${f.bytes(Math.abs(value))}`;
const sum = (rows, field) => rows.reduce((total, row) => total + row[field], 0);
const classesOf = (disks) => [...new Set(disks.flatMap((disk) => disk.storage_class.split(",")))].filter(Boolean).sort().join(", ");

function name(row) {
  return h("span", { class: "row" }, row.path ? h("code", { class: "muted" }, row.path) : serverLink(row.id),
    row.note && h("span", { class: "small muted nowrap" }, dot(row.kind), " ", row.note));
}

// Balancing also evens out a server's disks, so a folded line tells their range.
function diskRange(row) {
  const shares = (row.disks || []).filter((disk) => disk.capacity).map((disk) => 100 * share(disk, "used"));
  return shares.length ? [Math.min(...shares), Math.max(...shares)] : [0, 0];
}

function fold(row, redraw) {
  if (!(row.disks?.length > 1)) return row.disks?.length;
  const onclick = () => { if (!view.unfolded.delete(row.id)) view.unfolded.add(row.id); redraw(); };
  return h("button", { class: "plain", type: "button", "data-fold": row.id, "aria-expanded": String(view.unfolded.has(row.id)), onclick },
    `${row.disks.length} at ${[...new Set(diskRange(row).map(Math.round))].join("–")} %`);
}

// `key` orders the rows, and `cell` shows one.
const kShared = [
  { title: "Server", text: true, key: (row) => row.path ?? f.serverName(row.id), cell: name },
  { title: "Rack", key: (row) => row.rack, cell: (row) => row.rack },
  { title: "Class", key: (row) => row.classes, cell: (row) => row.classes || "–" },
  { title: "Capacity", num: true, wide: true, key: (row) => row.size, cell: (row) => f.bytes(row.size) },
  { title: "Used", key: (row) => share(row, "used"),
    cell: (row) => h("span", { class: "row nowrap" }, bar(share(row, "used") ?? 0, { mark: share(row, "target") }), percent(row, "used")) },
  { title: "Target", num: true, key: (row) => share(row, "target"), cell: (row) => percent(row, "target") },
];
const kExcess = { title: "Off by", num: true, key: excess, cell: (row) => signed(excess(row)) };
const kAfter = { title: "After", num: true, key: (row) => share(row, "after"), cell: (row) => percent(row, "after") };
const kMoves = { title: "Moves", num: true, key: (row) => row.moves && row.moves.out - row.moves.in,
                 cell: (row) => Object.entries(row.moves || {}).map(([way, count]) => count > 0 && h("p", {}, `${f.count(count)} ${way}`)) };
const kDisks = { title: "Disks", key: (row) => diskRange(row)[1] - diskRange(row)[0], cell: fold };

// Rows without a value come last in either direction.
function sorted(rows, { key }) {
  return rows.toSorted((one, other) => {
    const a = key(one), b = key(other);
    if (a === undefined || b === undefined) return (a === undefined) - (b === undefined);
    return (typeof a === "string" ? collator.compare(a, b) : a - b) * (view.descending ? -1 : 1);
  });
}

function draw(columns, servers, redraw) {
  if (!columns.some(({ title }) => title === view.by)) Object.assign(view, { by: "Server", descending: false });
  const by = columns.find(({ title }) => title === view.by);
  const sortable = (column) => ({
    ...column,
    order: column === by && (view.descending ? "descending" : "ascending"),
    sort: () => { view.descending = column === by && !view.descending; view.by = column.title; redraw(); },
  });
  const rows = sorted(servers, by).flatMap((row) => [row, ...(view.unfolded.has(row.id) ? sorted(row.disks, by) : [])]);
  return table(columns.map(sortable), rows.map((row) => columns.map(({ cell }) => cell(row, redraw))), "No servers to balance");
}

function aboutServer(server) {
  const note = server.state !== "up" ? server.state : server.mode !== "in service" ? server.mode
    : server.disks.some((disk) => diskKind(disk.state) === "bad") && "bad disk";
  return { id: server.server, size: space(server.disks).total, rack: place(server), classes: classesOf(server.disks), kind: serverKind(server), note };
}
const aboutDisk = (disk) => disk && { size: space([disk]).total, classes: classesOf([disk]), kind: diskKind(disk.state), note: disk.state !== "ok" && disk.state };

// An older leader sends no targets, which arrive as zeros.
const targetOf = (use, plan) => (use && plan.servers.some((one) => f.n(one.target_bytes)) ? f.n(use.target_bytes) : undefined);

// The use is that of the status. `targets` is a plan, or null; its capacities leave out the reserves, as balancing does.
export function useTable(servers, targets, redraw) {
  return h("div", { class: "dense current" }, draw([...kShared, kExcess, kDisks], servers.map((server) => {
    const use = targets?.servers.find((one) => one.server === server.server);
    const disks = server.disks.map((disk) => {
      const works = !["failed", "read-only", "missing"].includes(disk.state);
      const capacity = use?.disks.find(({ path }) => path === disk.path)?.capacity_bytes ?? f.n(disk.used_bytes) + f.n(disk.free_bytes);
      return { ...aboutDisk(disk), path: disk.path, used: works ? f.n(disk.used_bytes) : 0, capacity: works ? f.n(capacity) : 0 };
    });
    return { ...aboutServer(server), disks, used: sum(disks, "used"), capacity: sum(disks, "capacity"), target: targetOf(use, targets) };
  }), redraw));
}

function plannedRows(servers, plan) {
  const figures = (use) => ({ capacity: f.n(use.capacity_bytes), used: f.n(use.used_bytes), after: f.n(use.used_after) });
  return servers.flatMap((server) => plan.servers.filter((use) => use.server === server.server).map((use) => ({
    ...aboutServer(server), ...figures(use), target: targetOf(use, plan), moves: { out: f.n(use.moves_out), in: f.n(use.moves_in) },
    disks: use.disks.map((disk) => ({ ...aboutDisk(server.disks.find(({ path }) => path === disk.path)), ...figures(disk), path: disk.path })),
  })));
}

export const planTable = (servers, plan, redraw) =>
  h("div", { class: "dense plan" }, draw([...kShared.filter(({ wide }) => !wide), kAfter, kMoves, kDisks], plannedRows(servers, plan), redraw));

// For a dialog: fewer columns, and no controls.
export function planSummary(servers, plan) {
  const columns = [...kShared.filter(({ title }) => ["Server", "Used", "Target"].includes(title)), kAfter];
  return h("div", { class: "dense plan" },
    table(columns, plannedRows(servers, plan).map((row) => columns.map(({ cell }) => cell(row))), "No servers to balance"));
}
