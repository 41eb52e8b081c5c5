// Usage against a limit, and the fields that edit limits. Shared by the pages for volumes and quotas.
import { get } from "./api.js";
import { h } from "./dom.js";
import * as f from "./format.js";
import { bar } from "./parts.js";

export const usage = (used, limit, format) => (f.n(limit)
  ? h("div", {}, `${format(f.n(used))} of ${format(f.n(limit))}`, bar(f.n(used) / f.n(limit), { thin: true }))
  : format(f.n(used)));

export const textField = (state, name, label, more = {}) => h("label", { class: "field" }, label,
  h("input", { name, value: state[name], autocomplete: "off", oninput: (event) => { state[name] = event.target.value; }, ...more }));

export const limitFields = (state) => [
  textField(state, "bytes", "Space", { placeholder: "such as 100GiB" }),
  textField(state, "inodes", "Files and directories", { inputmode: "numeric", pattern: "[0-9]*" }),
  h("p", { class: "muted small" }, "An empty field changes nothing, and 0 removes the limit."),
];

// Empty fields come back undefined, which leaves them out of a request.
export async function readLimits(state) {
  const size = state.bytes?.trim();
  const parsed = size ? await get("parse", { size }) : {};
  if (parsed.warning) throw new Error(parsed.warning);
  return { bytes: parsed.value, inodes: state.inodes || undefined };
}

// The JSON form of a `bytes` field.
export const toBytes = (text) => btoa(String.fromCharCode(...new TextEncoder().encode(text)));
