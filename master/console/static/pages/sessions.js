// Clients: their sessions, leases and locks.
import { get, post } from "../js/api.js";
import { confirmChange } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { flushCard, head, table, tag } from "../js/parts.js";

const kMostInodes = 12;
let before = null;

// Requests per second since the look before this one.
function rates(sessions) {
  const now = { at: Date.now(), requests: new Map(sessions.map((one) => [one.session, f.n(one.requests)])) };
  const rate = (id) => {
    const old = before?.requests.get(id);
    const seconds = before ? (now.at - before.at) / 1000 : 0;
    return old === undefined || seconds <= 0 ? null : Math.max(0, now.requests.get(id) - old) / seconds;
  };
  const result = new Map(sessions.map((one) => [one.session, rate(one.session)]));
  before = now;
  return result;
}

const inodeLinks = (inodes) => h("span", {}, inodes.slice(0, kMostInodes).map((inode, i) => [i ? ", " : "", h("a", { href: `#/files?inode=${inode}` }, inode)]),
  inodes.length > kMostInodes && h("span", { class: "muted" }, ` and ${inodes.length - kMostInodes} more`));

const range = (lock) => (lock.to_end ? (f.n(lock.start) === 0 ? "whole file" : `${lock.start} to the end`) : `${lock.start}–${lock.end}`);

const evict = (one) => confirmChange({
  title: `Evict session ${one.session}`,
  text: `${one.client_name} loses its leases, its locks and writes that it has not flushed. It may connect again.`,
  apply: async () => (await post("evict", { session: one.session })).outcome,
  label: "Evict",
  danger: true,
});

function courtesy(session) {
  const title = `Silent; keeps what nobody else needs for another ${f.about(f.n(session.courtesy_left_ms) / 1000)}`;
  return h("span", { title }, session.client_name, " ", tag("warn", "courtesy"));
}

function client(session) {
  const skew = f.n(session.clock_skew_ms) / 1000;
  if (Math.abs(skew) <= 2) return session.client_name;
  return h("span", {}, session.client_name, " ", tag("warn", `clock ${f.about(Math.abs(skew))} ${skew < 0 ? "behind" : "ahead"}`));
}

export default {
  title: "Sessions",
  enter() { before = null; },
  async load() {
    const [sessions, locks] = await Promise.all([get("sessions"), get("locks")]);
    return { sessions: sessions.sessions, rates: rates(sessions.sessions), locks: locks.locks, notes: locks.notes };
  },
  view({ data }) {
    return [
      head("Sessions"),
      flushCard("Clients", f.plural(data.sessions.length, "session"), table(
        [{ title: "Session" }, { title: "Client", text: true }, { title: "Renewed", num: true }, { title: "Requests", num: true }, { title: "Read leases", num: true },
         { title: "Write leases", num: true }, { title: "Deleted, open", num: true, wide: true }, { title: "Writes inodes" }, { title: "Action" }],
        data.sessions.map((one) => {
          const rate = data.rates.get(one.session);
          return [one.session, one.courtesy ? courtesy(one) : client(one), `${f.about(f.n(one.last_renewal_ms) / 1000)} ago`, rate === null ? "–" : f.perSecond(rate),
            f.count(one.read_leases), f.count(one.write_leases), f.count(one.open_orphans), inodeLinks(one.write_lease_inodes),
            one.ending ? tag("warn", "ending") : h("button", { type: "button", "data-evict": one.session, onclick: () => evict(one) }, "Evict…")];
        }), "No client is connected")),
      flushCard("File locks", f.plural(data.locks.length, "lock"), table(
        [{ title: "File", text: true }, { title: "Kind" }, { title: "State" }, { title: "Bytes" }, { title: "Session", num: true }, { title: "Client", text: true, wide: true }, { title: "Process", num: true }],
        data.locks.map((lock) => [h("a", { href: `#/files?inode=${lock.inode}` }, lock.path || `inode ${lock.inode}`), `${lock.kind}, ${lock.type}`,
          lock.waiting ? tag("warn", "waits") : tag("ok", "held"), range(lock), lock.session, lock.client_name, lock.pid]),
        "No file is locked"),
        data.notes.map((note) => h("p", { class: "empty" }, note))),
    ];
  },
};
