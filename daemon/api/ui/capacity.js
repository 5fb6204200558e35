// The capacity of this node: used, lent and borrowed, now and in the last hour.

import { useApi, useReadings } from "./api.js";
import { Chart, CPU, MEMORY, Trend } from "./chart.js";
import { useLoans } from "./loans.js";
import { Figure, Section } from "./parts.js";
import { bytes, cores, count, isLive, plain, quantity, sum } from "./values.js";
import { html } from "./vendor/preact.js";

/** The node adds a point to its history this often, in milliseconds. */
const INTERVAL = 30_000;

const useHistory = () => useReadings("/v1/history", INTERVAL, "flavours", "contracts").value ?? [];

/** Returns the sum of some kinds of use over time. */
const pointsOf = (history, { field }, ...kinds) => history.map((it) => [it.at, sum(kinds, (kind) => it[kind][field])]);

function costs(contracts) {
  const units = Map.groupBy(contracts, (it) => `${it.price.currency}/${it.price.period}`);
  const sums = [...units].map(([unit, rows]) => [sum(rows, (it) => Number(it.price.amount)), unit]);
  return sums.filter(([amount]) => amount > 0).map(([amount, unit]) => `${plain(amount)} ${unit}`);
}

/** One row of small figures, each with its history. */
export function Figures({ node }) {
  const flavours = useApi("/v1/flavours", "flavours").value;
  const contracts = useApi("/v1/contracts", "contracts").value?.filter(isLive);
  const history = useHistory();
  const loans = useLoans();
  if (!flavours || !contracts) return html`<p class="soft">Loading…</p>`;
  const reserved = (title, name, write, resource) => {
    const total = sum(flavours, (it) => quantity(it.characteristics[name]));
    const free = sum(flavours, (it) => quantity(it.available[name]));
    return html`
      <${Figure} title=${title} value=${total ? write(total - free) : "none"} text=${total ? `reserved out of ${write(total)}` : "on offer"}>
        ${resource && html`<${Trend} points=${pointsOf(history, resource, "own", "lent")} top=${Math.max(...history.map((it) => it.offered[resource.field]))} />`}
      <//>`;
  };
  const traded = (title, role, kind, otherwise) => {
    const all = contracts.filter((it) => it.role === role);
    const amount = (name) => sum(all, (it) => quantity(it.partition[name]));
    const text = [bytes(amount("memory")), count(all.length, "contract"), ...costs(all)].join(", ");
    return html`
      <${Figure} title=${title} value=${all.length ? cores(amount("cpu")) : "nothing"} text=${all.length ? text : otherwise}>
        <${Trend} points=${pointsOf(history, CPU, kind)} />
      <//>`;
  };
  // Loans belong to the whole domain, so they include the contracts of its other nodes.
  const total = (title, direction, preposition) => {
    const all = loans.filter((it) => it.direction === direction && quantity(it.used.cpu) > 0);
    if (!all.length) return null;
    const amount = (name) => sum(all, (it) => quantity(it.used[name]));
    const labs = new Set(all.map((it) => it.partner)).size;
    return html`<${Figure} title=${title} value=${cores(amount("cpu"))} text=${`${bytes(amount("memory"))}, ${preposition} ${count(labs, "lab")}`} />`;
  };
  const hasOffer = flavours.length > 0;
  // A supernode buys what it sells: that is neither lent nor borrowed.
  const passed = contracts.filter((it) => it.role === "forwarder" && it.seller === node.id).length;
  return html`
    <ul class="figures" aria-label="Capacity of this node">
      ${hasOffer && reserved("CPU", "cpu", cores, CPU)}
      ${hasOffer && reserved("Memory", "memory", bytes, MEMORY)}
      ${flavours.some((it) => it.characteristics.gpu) && reserved("GPUs", "gpu", plain)}
      ${total("Lent", "lent", "to") ?? ((hasOffer || contracts.some((it) => it.role !== "consumer")) && traded("Lent", "provider", "lent", passed ? `relaying ${count(passed, "contract")}` : "to other nodes"))}
      ${total("Borrowed", "borrowed", "from") ?? traded("Borrowed", "consumer", "borrowed", "from other nodes")}
    </ul>`;
}

const KINDS = { own: "this node's workloads", lent: "lent", borrowed: "borrowed" };

/** The reserved capacity over time, by its user. */
export function LastHour() {
  const history = useHistory();
  const chart = (resource) => {
    const offered = history.at(-1).offered[resource.field];
    const series = Object.entries(KINDS).map(([kind, name]) => ({
      kind,
      name,
      points: pointsOf(history, resource, kind),
    }));
    return html`<${Chart} resource=${resource} series=${series} text=${offered ? `${resource.write(offered)} on offer` : "none on offer"} />`;
  };
  return html`
    <${Section} title="Reserved in the last hour">
      ${history.length ? html`<div class="halves">${chart(CPU)}${chart(MEMORY)}</div>` : html`<p class="soft">Loading…</p>`}
    <//>`;
}
