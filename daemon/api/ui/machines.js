// The machines that this node's workloads can use, and the hours in which this one is lent.

import { useReadings } from "./api.js";
import { SetHours } from "./guests.js";
import { Bar, Section, State, Table } from "./parts.js";
import { bytes, dateAndTime, plain, price, quantity } from "./values.js";
import { html } from "./vendor/preact.js";

/** Other labs' offers change without an event, so the list is also read this often, in milliseconds. */
const INTERVAL = 10_000;

function Free({ machine: { free, total }, name, write }) {
  const all = quantity(total?.[name]);
  if (!all) return null;
  const left = quantity(free[name]);
  return html`<${Bar} parts=${[["used", all - left]]} total=${all} text=${`${write(left)} of ${write(all)} free`} />`;
}

export function Machines({ node }) {
  const data = useReadings("/v1/machines", INTERVAL, "contracts", "flavours", "partners");
  const has = (isSo) => data.value?.some(isSo);
  const columns = [
    ["Lab", (it) => html`<b>${it.lab}</b>${it.isOwnLab && html` <small>yours</small>`}`],
    has((it) => it.name) && ["Machine", (it) => html`${it.name}${it.isThisMachine && html` <small>here</small>`}`],
    [
      "State",
      (it) =>
        html`<${State} name=${it.state} />${it.resumesAt && html`<br /><small>until ${dateAndTime(it.resumesAt)}</small>`}`,
    ],
    ["Cores", (it) => html`<${Free} machine=${it} name="cpu" write=${plain} />`],
    ["Memory", (it) => html`<${Free} machine=${it} name="memory" write=${bytes} />`],
    has((it) => quantity(it.total?.gpu)) && [
      "GPUs",
      (it) => html`<${Free} machine=${it} name="gpu" write=${plain} /><small>${it.gpuModel}</small>`,
    ],
    has((it) => it.price) && ["Price", (it) => price(it.price)],
    has((it) => it.hours) && ["Hours", (it) => it.hours],
    has((it) => it.keepData) && ["Deletes data", (it) => it.keepData && `${it.keepData} after a stop`],
    has((it) => it.dataSets.length) && ["Data sets", (it) => it.dataSets.join(", ")],
  ].filter(Boolean);
  return html`
    <${Section} title="What you can use now" actions=${node.lending.lent && html`<${SetHours} hours=${node.lending.hours} />`}>
      <${Table} data=${data} columns=${columns} label="Machines" id=${(it) => it.lab + it.id}
        empty="There are no machines that you can use. Ask somebody to lend you one, or to invite you to a pool." />
      ${has((it) => !it.isOwnLab) && html`<p class="soft">Other labs don't reveal the names of their machines, and their operators can read the data of your workloads.</p>`}
    <//>`;
}
