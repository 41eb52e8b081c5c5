// The S3 gateways that are connected, and the access keys.
import { get, post } from "../js/api.js";
import { confirmChange } from "../js/dialogs.js";
import { h } from "../js/dom.js";
import * as f from "../js/format.js";
import { flushCard, head, table, tag } from "../js/parts.js";

const revoke = (key) => confirmChange({
  title: `Revoke ${key.name}`,
  text: "Within seconds, gateways refuse the key and the URLs that were signed with it. Its objects stay.",
  apply: async () => (await post("security", { action: "REVOKE_S3_KEY", name: key.access_key_id })).outcome,
  label: "Revoke",
  danger: true,
});

function volumeOf({ problem, access: { volumes: [volume] } }) {
  return problem ? tag("bad", problem) : `${volume.name}${volume.read_only ? " (read-only)" : ""}`;
}

export default {
  title: "S3",
  load: () => get("s3-keys"),
  view: ({ data, status }) => [
    head("S3"),
    flushCard("Gateways", null, table([{ title: "Endpoint", text: true }], status.s3_gateways.map((name) => [name]),
      "No gateway is connected. Start cairn-s3, or run cairn up --s3.")),
    flushCard("Public reading", null, table([{ title: "Volume", text: true }, { title: "Host names", text: true }],
      status.s3_public_volumes.map((one) => [one.volume, one.hosts.join(", ")]),
      "It is off for every volume. Turn it on with cairn s3 public allow.")),
    flushCard("Access keys", null, table(
      [{ title: "Name", text: true }, { title: "Key id", text: true, wide: true }, { title: "Volume", text: true },
        { title: "Uid", num: true }, { title: "Created", text: true, wide: true }, { title: "Action" }],
      data.keys.map((key) => [key.name, key.access_key_id, volumeOf(key), String(key.access.user.uid),
        `${f.dateTime(key.created_unix_seconds * 1000)} by ${key.created_by}`,
        h("button", { type: "button", "data-revoke": key.name, onclick: () => revoke(key) }, "Revoke…")]),
      "There are no keys. Make one with cairn s3 key create.")),
  ],
};
