// Files that lost unsynced writes in a power cut, a page at a time.
import { get } from "../js/api.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { flushCard, head, table } from "../js/parts.js";

const columns = [{ title: "Path", text: true }, { title: "Lost writes" }, { title: "Size", num: true },
                 { title: "Size before", num: true }, { title: "Noticed", wide: true }];
const row = (file) => [file.path, file.certain ? "yes" : "perhaps", f.bytes(file.size),
                       file.certain ? f.bytes(file.size_before) : "unknown", f.dateTime(file.unix_seconds * 1000)];

export default {
  title: "Rolled-back files",
  load: (route) => get("rollbacks", { after: route.query.get("after") || undefined }),
  view: ({ data, status, route }) => [
    head("Rolled-back files"),
    h("p", { class: "muted" }, "Rewrite, restore or remove each file, or check it and run cairn loss dismiss."),
    data.searching && h("p", { class: "note warn" }, "The master is still looking for more. Start any chunkserver that is down."),
    flushCard("After a power cut", f.plural(status.rolled_back_files, "file"),
      table(columns, data.rolled_back.map(row), "No files")),
    h("div", { class: "row between" },
      route.query.has("after") && h("a", { href: "#/rollbacks" }, "First page"),
      f.n(data.next) > 0 && h("a", { href: `#/rollbacks?after=${data.next}` }, "Next page")),
  ],
};
