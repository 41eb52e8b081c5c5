// The security mode, and the machines and people that have joined.
import { get, post } from "../js/api.js";
import { confirmChange } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { card, flushCard, head, securityMode, table, tag } from "../js/parts.js";

const kModes = {
  open: ["Anybody who reaches this cluster can read and write all files. To secure it, start with ", "cairn security enable"],
  switching: ["Machines can join, but those without an identity are still served. Finish with ", "cairn security enforce"],
  enforced: ["Every connection needs an identity. To add a machine, start with ", "cairn token create"],
};

const revoke = (one) => confirmChange({
  title: `Revoke ${one.name}`,
  text: "It loses its connections, and writes that it has not flushed. To come back it must join again.",
  apply: async () => (await post("security", { action: "REVOKE_IDENTITY", name: one.name })).outcome,
  label: "Revoke",
  danger: true,
});

const roleOf = ({ role, level, user, provisioner }) =>
  [role, level, provisioner && "provisioner", user && `uid ${user.uid}`].filter(Boolean).join(", ");

function volumesOf(access) {
  const all = access.all_volumes ? [{ name: "all", read_only: access.read_only }] : [];
  return [...all, ...access.volumes].map((one) => `${one.name}${one.read_only ? " (read-only)" : ""}`).join(", ") || "–";
}

const kMachineStates = { ready: "ok", waiting: "info" };

const machines = (all) => all.length > 0 && flushCard("Machines", null, table(
  [{ title: "Machine", text: true }, { title: "Address", wide: true }, { title: "Roles", text: true }, { title: "State" },
   { title: "Seen", wide: true }, { title: "Problem", text: true }],
  all.map((one) => [one.name, h("code", {}, one.host), one.roles.join(", "), tag(kMachineStates[one.state] || "warn", one.state),
    f.n(one.seen_unix_seconds) ? f.dateTime(one.seen_unix_seconds * 1000) : "–", one.problem])));

export default {
  title: "Identities",
  async load() {
    // During an upgrade the leader may be of a release that lists no machines.
    const [joined, listed] = await Promise.all([get("identities"), get("machines").catch(() => ({ machines: [] }))]);
    return { identities: joined.identities, machines: listed.machines };
  },
  view({ data, status }) {
    const mode = securityMode(status), [text, command] = kModes[mode];
    return [
      head("Identities"),
      card("Security", tag(mode === "enforced" ? "ok" : "warn", mode), h("p", {}, text, h("code", {}, command), ".")),
      machines(data.machines),
      flushCard(null, null, table(
        [{ title: "Name", text: true }, { title: "Role" }, { title: "Volumes", text: true }, { title: "Joined", text: true, wide: true },
         { title: "Connections", num: true }, { title: "Action" }],
        data.identities.map((one) => [one.name, roleOf(one.access), volumesOf(one.access),
          f.n(one.joined_unix_seconds) ? `${f.dateTime(one.joined_unix_seconds * 1000)} from ${one.joined_from}` : "–", one.connections,
          one.revoked ? tag("bad", "revoked") : h("button", { type: "button", "data-revoke": one.name, onclick: () => revoke(one) }, "Revoke…")]),
        "Nobody has joined. Users of a master's machine do not need to.")),
    ];
  },
};
