// Deleted files that are still kept, a page at a time.
import { get, post } from "../js/api.js";
import { confirmChange } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { flushCard, head, table } from "../js/parts.js";

const restore = ({ inode, path }) => confirmChange({
  title: `Restore ${path}`,
  text: "It goes back to where it was. For a whole tree or another place, use cairn undelete.",
  apply: async () => (await post("trash", { action: "TRASH_RESTORE", inode })).outcome,
  label: "Restore",
});

const purge = ({ inode, path }) => confirmChange({
  title: `Purge ${path}`,
  text: "It is deleted for good.",
  apply: async () => (await post("trash", { action: "TRASH_PURGE", inode })).outcome,
  label: "Purge",
  danger: true,
});

export default {
  title: "Trash",
  load: (route) => get("trash", { after: route.query.get("after") || undefined }),
  view: ({ data, status, route }) => [
    head("Trash"),
    flushCard("Deleted files", `${f.bytes(status.trash_bytes)} in ${f.plural(status.trash_files, "file")}`, table(
      [{ title: "Path", text: true }, { title: "Size", num: true }, { title: "Deleted" }, { title: "By uid", num: true, wide: true },
       { title: "Kept until" }, { title: "Actions" }],
      data.entries.map((one) => [one.path, one.type === "DIRECTORY" ? "directory" : f.bytes(one.size),
        f.dateTime(one.deleted_unix_seconds * 1000), one.deleted_by, f.dateTime(one.expires_unix_seconds * 1000),
        h("span", { class: "row" },
          h("button", { type: "button", "data-restore": one.path, onclick: () => restore(one) }, "Restore…"),
          h("button", { type: "button", "data-purge": one.path, onclick: () => purge(one) }, "Purge…"))]),
      route.query.has("after") ? "Nothing follows" : "The trash is empty")),
    h("div", { class: "row between" },
      route.query.has("after") && h("a", { href: "#/trash" }, "First page"),
      f.n(data.next) > 0 && h("a", { href: `#/trash?after=${data.next}` }, "Next page")),
  ],
};
