// GPUs: those of this machine, and those that an intent uses.

import { Bar, Section, State, Table } from "./parts.js";
import { call } from "./session.js";
import { bytes } from "./values.js";
import { html, useEffect, useState } from "./vendor/preact.js";

/** Providers measure about this often, in milliseconds. */
const INTERVAL = 15_000;

const share = (used, total, text) => html`<${Bar} parts=${[["used", used]]} total=${total} text=${text} />`;

function memory({ memoryUsedBytes: used, memoryBytes: all }) {
  if (all == null) return null;
  return used == null ? bytes(all) : share(used, all, `${bytes(used)} of ${bytes(all)}`);
}

const READINGS = [
  ["Model", (it) => it.model],
  ["Utilisation", (it) => it.busyPercent != null && share(it.busyPercent, 100, `${it.busyPercent} %`)],
  ["Memory", memory],
  ["Temperature", (it) => it.celsius != null && `${it.celsius} °C`],
];

const gpuTable = (rows, columns) => html`
  <${Section} title="GPUs">
    <${Table} data=${{ value: rows }} columns=${columns} label="GPUs" id=${(it) => rows.indexOf(it)} empty="" />
  <//>`;

export function OwnGpus({ node }) {
  const state = ["State", (it) => html`<${State} name=${it.state} /> <small>${it.fault}</small>`];
  return node.gpus.length > 0 && gpuTable(node.gpus, [...READINGS, state]);
}

export function UsedGpus({ intent }) {
  const [rows, setRows] = useState([]);
  useEffect(() => {
    setRows([]);
    if (intent.phase !== "Running") return undefined;
    const abort = new AbortController();
    const read = () => call("GET", `/v1/intents/${intent.id}/gpus`, undefined, abort.signal).then(setRows, () => {});
    const timer = setInterval(read, INTERVAL);
    read();
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [intent.id, intent.phase]);
  return rows.length > 0 && gpuTable(rows, [["Workload", (it) => it.workload], ...READINGS]);
}
