// Run in a page of the console, this makes a small cluster look like 20 servers with 240 disks and a petabyte of files.
// `window.asked` collects the previews that the page asks for.
const kTerabyte = 1e12, kReserve = 1e11;
const text = (value) => String(Math.round(value));
const times = (count, make) => Array.from({ length: count }, (_, i) => make(i + 1));
const total = (list, field) => list.reduce((sum, one) => sum + Number(one[field]), 0);

const disksOf = (id) => times(12, (number) => {
  const size = (number <= 2 ? 4 : id % 3 ? 16 : 20) * kTerabyte;
  const used = size * (id === 20 ? 0.08 : 0.66 + ((id * 7) % 19) / 100 + ((number * id) % 5) / 100);
  return { path: `/srv/cairn/disk${number}`, total_bytes: text(size), used_bytes: text(used), free_bytes: text(size * 0.99 - used),
           chunks: text(used / 4.7e6), storage_class: number > 2 ? "hdd" : id === 3 ? "<i>ssd" : "ssd",
           reserve_bytes: text(8e9), dedicated: true, file_system: id * 12 + number,
           state: id === 7 && number === 5 ? "failed" : "ok", problem: "" };
});

function enlarge(status) {
  status.metadata.copies = { wanted: 3, current: 3, age_seconds: "12", copies: times(3, (id) => ({ state: "current", host: `store-${id}` })) };
  status.servers = times(20, (id) => ({
    ...status.servers[0], server: id, last_heartbeat_ms: "0",
    traffic: { read_bytes: text(status.unix_ms % 1e8 * id * 9e4), written_bytes: text(status.unix_ms % 1e8 * 2 ** 30 / 1000) },
    name: `store-${id}`, host_name: `store-${id}`, address: `192.0.2.${100 + id}:9422`, zone: "west",
    rack: id > 15 ? "<i>r4" : `r${Math.ceil(id / 5)}`, disks: disksOf(id), chunks: text(total(disksOf(id), "chunks")),
  }));
  const disks = status.servers.flatMap((server) => server.disks), raw = total(disks, "total_bytes"), free = total(disks, "free_bytes");
  const figures = {
    raw_bytes: raw, raw_free_bytes: free, usable_bytes: raw / 3, usable_free_bytes: free / 3, inodes: 203456789, chunks: 215678901,
    chunks_below_policy: 2654321, chunks_misplaced: 31234567, repairs_running: 228, repairs_queued: 2654093, repaired_chunks: 34567890,
    repaired_bytes: 412 * kTerabyte, moved_chunks: 53456789, moved_bytes: 251 * kTerabyte, trash_files: 12345678, trash_bytes: 61 * kTerabyte,
    sessions: 1200, read_leases: 3456789, read_lease_budget: 4000000, log_index: 98765432101, durable_index: 98765432088,
  };
  for (const [name, value] of Object.entries(figures)) status[name] = text(value);
  const progress = { kind: "rebalance", unit: "bytes", done: text(13 * kTerabyte), total: text(148 * kTerabyte), seconds_left: "230000" };
  status.jobs = [{ kind: "repair", unit: "chunks", done: "412345", total: "3066666", seconds_left: "9000" }, progress];
  status.cold = { saved_bytes: text(450 * kTerabyte), data_bytes: text(300 * kTerabyte), stored_bytes: text(450 * kTerabyte),
                  cooling_bytes: text(80 * kTerabyte), coded_chunks: "4567890", cooling_chunks: "1234567", warming_chunks: "0", kept_chunks: "123456789" };
  Object.assign(status.rebalance, { state: "running", by_hand: true, spread_percent: 78.12, moves_running: "12", progress,
                                    moved_bytes: progress.done, planned_bytes: progress.total, effective_bytes_per_second: "590000000" });
  status.full_unix_seconds = "2000000000";
  status.copy_flows = times(20, (id) => ({ kind: id % 4 ? "rebalance" : "repair", source: id, target: 1 + (id * 7) % 20, chunks: "11", bytes: "738197504" }));
  status.rebalance.past = times(10, (number) => ({
    started_unix_seconds: text(1.79e9 + number * 1e6), ended_unix_seconds: text(1.79e9 + number * 1e6 + 2e5), by_hand: number % 2 === 0,
    moved_bytes: text(number * 14 * kTerabyte), spread_percent: 1.87,
    result: number % 3 ? "balanced" : "as even as it gets, because it ended without <i>cs7 (down)" }));
  return status;
}

const hours = (make) => times(2160, make);
const past = {
  t: hours((hour) => Date.now() - (2160 - hour) * 3600000), raw_bytes: hours((hour) => (hour < 1900 ? 3500 : 3680) * kTerabyte),
  chunk_bytes: hours((hour) => (2200 + hour / 5) * kTerabyte), raw_free_bytes: hours((hour) => ((hour < 1900 ? 1260 : 1440) - hour / 5) * kTerabyte),
  health: hours((hour) => (hour === 2000 ? "unavailable" : hour % 300 < 9 ? "degraded" : "healthy")),
};

const plan = {
  moves: "31234567", bytes: text(148 * kTerabyte), eta_seconds: "250000", fewest_copies: 3, limited_by: "",
  servers: times(20, (id) => {
    const disks = disksOf(id).filter(({ state }) => state === "ok").map((disk) =>
      ({ ...disk, capacity_bytes: text(disk.total_bytes - kReserve), used_after: text((disk.total_bytes - kReserve) * 0.74) }));
    const [capacity, used, after] = ["capacity_bytes", "used_bytes", "used_after"].map((field) => total(disks, field));
    return { server: id, disks, capacity_bytes: text(capacity), used_bytes: text(used), used_after: text(after), target_bytes: text(capacity * 0.735),
             moves_out: text(Math.max(0, used - after) / 4.7e6), moves_in: text(Math.max(0, after - used) / 4.7e6) };
  }),
};

const impact = {
  chunks: "161234567", bytes: text(750 * kTerabyte), chunks_below_policy: "161234567", chunks_unwritable: "2654321", files_unwritable: "9876",
  chunks_unreadable: "0", chunks_lost: "0", chunks_homeless: "31234567", files_incomplete: true, bytes_to_copy: text(750 * kTerabyte),
  free_bytes_elsewhere: text(600 * kTerabyte), missing_room: "136 TiB are missing in rack <i>r4", example_kind: "unwritable", example_paths: ["/<i>a"],
};

const realFetch = window.fetch;
window.asked = [];
window.fetch = async (path, options) => {
  if (path === "/api/status") return Response.json(enlarge(await (await realFetch(path, options)).json()));
  if (path === "/api/capacity") return Response.json(past);
  if (!["/api/rebalance", "/api/whatif", "/api/server"].includes(path)) return realFetch(path, options);
  window.asked.push(JSON.parse(options.body));
  return Response.json({ plan, impact, refusals: [] });
};
