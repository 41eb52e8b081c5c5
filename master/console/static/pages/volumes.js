// Tenants: their usage, limits and servers.
import { get, post } from "../js/api.js";
import { confirmChange } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { limitFields, readLimits, textField, toBytes, usage } from "../js/limits.js";
import { flushCard, head, serverLinks, table } from "../js/parts.js";

async function save(action, name, state) {
  const { bytes, inodes } = await readLimits(state);
  const { warning } = await post("volumes", { action, name: toBytes(name), settings: { quota_bytes: bytes, quota_inodes: inodes } });
  return warning || `Volume ${name} was ${action === "CREATE" ? "created" : "changed"}.`;
}

const create = () => confirmChange({
  title: "Create a volume",
  text: "A volume is a top-level directory with its own credentials and limits.",
  fields: (state) => [textField(state, "volume", "Name", { required: true }), limitFields(state)],
  apply: (state) => save("CREATE", state.volume, state),
  label: "Create",
});

const limit = ({ name }) => confirmChange({
  title: `Quota of ${name}`,
  fields: limitFields,
  apply: (state) => save("SET", name, state),
  label: "Set",
});

const remove = ({ name }) => confirmChange({
  title: `Remove ${name}`,
  text: "Only an empty volume can be removed. Its grants end with it.",
  apply: () => post("volumes", { action: "REMOVE", name: toBytes(name) }).then(({ warning }) => warning || `Volume ${name} was removed.`),
  label: "Remove",
  danger: true,
});

const rateLimits = (one) => [
  f.n(one.requests_per_second) && `${one.requests_per_second} requests/s`,
  f.n(one.bytes_per_second) && f.rate(one.bytes_per_second),
].filter(Boolean).join(", ") || "none";

const feeds = (list) => flushCard("Change feeds", null, table(
  [{ title: "Volume", text: true }, { title: "Changes" }, { title: "Size" }, { title: "Oldest change" }, { title: "Age limit" }],
  list.map((one) => [
    one.volume, f.count(f.n(one.changes)), `${f.bytes(one.bytes)} of ${f.bytes(one.max_bytes)}`,
    f.n(one.changes) ? `${f.about(f.n(one.oldest_age_seconds))} ago` : "–", f.about(f.n(one.max_age_seconds))])));

const consumers = (status) => flushCard(`Consumers of record files${status.more_consumers ? " (not all)" : ""}`, null, table(
  [{ title: "File", text: true }, { title: "Consumer", text: true }, { title: "Offset" }, { title: "Lag" }],
  status.consumers.map((one) => [one.path, one.name, `${one.offset}${one.trimmed ? " (trimmed)" : ""}`, f.bytes(one.lag_bytes)])));

export default {
  title: "Volumes",
  load: () => get("volumes"),
  view: ({ data, status }) => [
    head("Volumes", h("button", { type: "button", "data-create": true, onclick: create }, "Create…")),
    flushCard(null, null, table(
      [{ title: "Volume", text: true }, { title: "Space" }, { title: "Inodes" }, { title: "Copies" }, { title: "Servers" },
       { title: "Rate limits" }, { title: "Actions" }],
      data.volumes.map((one) => [
        h("a", { href: `#/files?inode=${one.id}` }, one.name),
        usage(one.used_bytes, one.quota_bytes, f.bytes), usage(one.used_inodes, one.quota_inodes, f.count),
        `N=${one.replicas}, W=${one.write_quorum}`, one.servers.length ? h("span", {}, serverLinks(one.servers)) : "all", rateLimits(one),
        h("span", { class: "row" },
          h("button", { type: "button", "data-limit": one.name, onclick: () => limit(one) }, "Quota…"),
          h("button", { type: "button", "data-remove": one.name, onclick: () => remove(one) }, "Remove…"))]),
      "There are no volumes")),
    ...(status.feeds?.length ? [feeds(status.feeds)] : []),
    ...(status.consumers?.length ? [consumers(status)] : []),
  ],
};
