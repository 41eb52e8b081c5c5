// Directories with a quota, and how much of it they use.
import { get, post } from "../js/api.js";
import { confirmChange } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { limitFields, readLimits, textField, toBytes, usage } from "../js/limits.js";
import { flushCard, head, table } from "../js/parts.js";

// Without a quota, it asks for the directory.
const set = (quota) => confirmChange({
  title: quota ? `Quota of ${quota.path}` : "Set a quota",
  fields: (state) => [!quota && textField(state, "path", "Directory", { required: true, placeholder: "/projects" }), limitFields(state)],
  async apply(state) {
    const directory = quota ? { inode: quota.inode } : { path: toBytes(state.path) };
    await post("quotas", { action: "SET", ...directory, ...await readLimits(state) });
    return `The quota of ${(quota || state).path} was set.`;
  },
  label: "Set",
});

const remove = ({ inode, path }) => confirmChange({
  title: `Remove the quota of ${path}`,
  text: "Its files stay. Quotas above it still apply.",
  apply: () => post("quotas", { action: "REMOVE", inode }).then(() => `The quota of ${path} was removed.`),
  label: "Remove",
  danger: true,
});

export default {
  title: "Quotas",
  load: () => get("quotas"),
  view: ({ data }) => [
    head("Quotas", h("button", { type: "button", "data-create": true, onclick: () => set(null) }, "Set a quota…")),
    data.count?.counting && h("p", { class: "note warn" },
      `Usage is too low until all existing files are counted: ${f.count(data.count.counted_inodes)} of ${f.count(data.count.total_inodes)} so far.`),
    flushCard(null, null, table(
      [{ title: "Directory", text: true }, { title: "Space" }, { title: "Inodes" }, { title: "Actions" }],
      data.quotas.map((one) => [
        h("a", { href: `#/files?inode=${one.inode}` }, one.path),
        usage(one.used_bytes, one.limits?.bytes, f.bytes), usage(one.used_inodes, one.limits?.inodes, f.count),
        h("span", { class: "row" },
          h("button", { type: "button", "data-limit": one.path, onclick: () => set(one) }, "Change…"),
          h("button", { type: "button", "data-remove": one.path, onclick: () => remove(one) }, "Remove…"))]),
      "No directory has a quota")),
  ],
};
