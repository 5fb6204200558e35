// The volumes of an intent, and how full they are.

import { useReadings } from "./api.js";
import { Bar, Section, Table } from "./parts.js";
import { bytes } from "./values.js";
import { html } from "./vendor/preact.js";

/** Providers measure about this often, in milliseconds. */
const INTERVAL = 15_000;

function use({ usedBytes: used, sizeBytes, capacityBytes: size = sizeBytes }) {
  if (used == null) return size != null && `up to ${bytes(size)}`;
  if (size == null) return bytes(used);
  return html`<${Bar} parts=${[["used", Math.min(used, size)]]} total=${size} text=${`${bytes(used)} of ${bytes(size)}`} />`;
}

export function Volumes({ id, nameOf }) {
  const { value } = useReadings("/v1/volumes", INTERVAL, "intents");
  const rows = value?.filter((it) => it.intent === id) ?? [];
  if (!rows.length) return null;
  const columns = [
    ["Volume", (it) => it.name],
    ["State", (it) => (it.state === "InUse" ? "in use" : it.state.toLowerCase())],
    ["Used", use],
    ["Provider", (it) => nameOf(it.node)],
    ["Mounted at", (it) => it.mounts.map(({ service, path }) => `${service}:${path}`).join(", ")],
  ];
  return html`
    <${Section} title="Volumes">
      <${Table} data=${{ value: rows }} columns=${columns} label="Volumes" id=${(it) => it.id} empty="" />
    <//>`;
}
