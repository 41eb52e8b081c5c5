// The masters and their etcd, as the master that serves this console sees them. Needs no leader.
import { post } from "../js/api.js";
import { confirmChange } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { bar, flushCard, head, table, tag } from "../js/parts.js";

const kRoleKinds = { leader: "ok", standby: "info", follower: "info", seeding: "warn", blocked: "bad", down: "bad" };
const roleTag = (role) => tag(kRoleKinds[role] || "idle", role);

const handOver = (master) => confirmChange({
  title: `Hand over to ${master.name}`,
  text: "It becomes the leader. Programs pause briefly, and keep their open files and locks.",
  apply: async () => (await post("handover", { name: master.name })).outcome,
  label: "Hand over",
});

const remove = (master) => confirmChange({
  title: `Remove ${master.name}`,
  text: "The cluster forgets this master. It joins again if it is started.",
  apply: async () => (await post("remove-master", { name: master.name })).outcome,
  label: "Remove",
  danger: true,
});

function action(group, master) {
  const button = (text, run) => h("button", { type: "button", "data-master": master.name, onclick: () => run(master) }, text);
  if (master.role === "standby" && group.leader) return button("Hand over…", handOver);
  return master.role === "down" && button("Remove…", remove);
}

function lag(master) {
  if (master.role !== "standby") return "";
  return f.n(master.lag_entries) ? `${f.plural(master.lag_entries, "entry", "entries")}, ${f.ms(f.n(master.lag_ms))}` : "none";
}

function masters(group) {
  return flushCard(null, null, table(
    [{ title: "Master" }, { title: "Role" }, { title: "Address" }, { title: "Lag" }, { title: "Version", wide: true },
     { title: "Note", text: true }, { title: "Action" }],
    group.masters.map((master) => [
      master.name, roleTag(master.role), h("code", {}, master.address), lag(master), master.version,
      [master.name === group.answered_by && "serves this page", master.detail].filter(Boolean).join("; "), action(group, master)])));
}

function etcd({ members, quorum, quota_bytes: quota }) {
  return flushCard("etcd", quorum ? "has a quorum" : "no quorum", table(
    [{ title: "Member" }, { title: "Role" }, { title: "Database", num: true }, { title: "In use", num: true },
     { title: `Of ${f.bytes(quota)}` }, { title: "Version", wide: true }],
    members.map((member) => [h("code", {}, member.address), roleTag(member.role), ...(member.role === "down" ? ["", "", "", ""]
      : [f.bytes(member.database_bytes), f.bytes(member.database_used_bytes), bar(f.n(member.database_bytes) / f.n(quota)), member.version])])));
}

export default {
  title: "Masters",
  view({ group }) {
    if (!group) return [head("Masters")];
    return [
      head("Masters"),
      group.reasons.map((text) => h("p", { class: "note bad" }, text)),
      group.warnings.map((text) => h("p", { class: "note warn" }, text)),
      masters(group),
      group.commit_path && h("p", { class: "muted" }, group.commit_path === "tails" ? "Changes are committed to every master's synced tail."
        : `Changes are committed to etcd${group.commit_path_reason ? `: ${group.commit_path_reason}` : ""}.`),
      group.etcd ? etcd(group.etcd) : h("p", { class: "muted" }, "This cluster has a single master, and pauses while that is down. ",
        h("code", {}, "docs/operations/masters.md"), " explains how to add standbys."),
    ];
  },
};
