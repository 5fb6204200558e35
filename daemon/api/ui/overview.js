// The first page: problems, lent and borrowed capacity, waiting intents, and the map.

import { isScreen, useApi } from "./api.js";
import { OwnGpus } from "./gpus.js";
import { InviteNode, InvitePartner } from "./invitations.js";
import { NewIntent, Pages, Phase } from "./intents.js";
import { lostNodes, NodeMap } from "./map.js";
import { Words } from "./names.js";
import { Bar, newestFirst, Section } from "./parts.js";
import { bytes, count, isLive, plain, quantity } from "./values.js";
import { html, useState } from "./vendor/preact.js";

const sum = (rows, value) => rows.reduce((total, row) => total + value(row), 0);

function Capacity({ flavours, allocations }) {
  if (!flavours.length) return html`<p class="soft">This node offers nothing.</p>`;
  const waiting = allocations.filter((it) => it.status === "Inactive" && it.contract);
  const bar = (label, name, write) => {
    const total = sum(flavours, (it) => quantity(it.characteristics[name]));
    const free = sum(flavours, (it) => quantity(it.available[name]));
    const held = Math.min(
      total - free,
      sum(waiting, (it) => quantity(it.resources[name])),
    );
    const parts = [
      ["used", total - free - held],
      ["held", held],
    ];
    return html`<${Bar} label=${label} parts=${parts} total=${total} text=${`${write(free)} of ${write(total)} ${name === "cpu" ? "cores " : ""}free`} />`;
  };
  return html`
    ${bar("cpu", "cpu", plain)}
    ${bar("memory", "memory", bytes)}
    ${flavours.some((it) => it.characteristics.gpu) && bar("GPUs", "gpu", plain)}
    ${waiting.length > 0 && html`<p class="soft">The light part is bought, but not in use yet.</p>`}`;
}

function Contracts({ all, empty }) {
  if (!all.length) return html`<p class="soft">${empty}</p>`;
  const costs = Map.groupBy(all, (it) => `${it.price.currency}/${it.price.period}`);
  const texts = [...costs].map(([unit, rows]) => `${plain(sum(rows, (it) => Number(it.price.amount)))} ${unit}`);
  return html`
    <p class="large">cpu ${plain(sum(all, (it) => quantity(it.partition.cpu)))}, memory ${bytes(sum(all, (it) => quantity(it.partition.memory)))}</p>
    <p>${count(all.length, "contract")}, ${texts.join(", ")}</p>`;
}

/** Warnings of the node, and one for nodes that are not there. */
function Warnings({ node, map }) {
  const lost = lostNodes(map);
  const more = lost.length > 5 ? ` and ${lost.length - 5} more` : "";
  const missing = {
    text: `Not connected: ${lost.slice(0, 5).join(", ")}${more}`,
    remedy: html`Start the daemon there, or remove it under <a href="#/node">This node</a>.`,
  };
  const requests =
    useApi(node.role === "supernode" && "/v1/partners/requests", "requests").value?.filter(
      (it) => it.state === "Waiting",
    ) ?? [];
  const asked = {
    text: `${requests.map((it) => it.domain).join(", ")}: a request to become a partner`,
    remedy: html`Decide under <a href="#/partners">Partners</a>.`,
  };
  const all = [...node.warnings, ...(lost.length ? [missing] : []), ...(requests.length ? [asked] : [])];
  return (
    all.length > 0 &&
    html`<ul class="warnings" aria-label="Warnings">${all.map((it) => html`<li><b><${Words} text=${it.text} /></b><span>${typeof it.remedy === "string" ? html`<${Words} text=${it.remedy} />` : it.remedy}</span></li>`)}</ul>`
  );
}

const WAITING = ["Pending", "Discovering", "Reserving", "Peering", "Deploying"];

/** Whether an intent has run, and waits to run again. */
const isDown = (it) => WAITING.includes(it.phase) && it.phasesMs.total != null;

function Work({ intents }) {
  if (!intents.length) return html`<p class="soft">There are no intents.</p>`;
  const number = (phases) => intents.filter((it) => phases.includes(it.phase)).length;
  const down = intents.filter(isDown).length;
  // First what has stopped, then what waits, then what has failed, each from the newest on.
  const order = (it) => (isDown(it) ? 0 : WAITING.includes(it.phase) ? 1 : ({ Failed: 2, Running: 3 }[it.phase] ?? 9));
  const open = intents
    .filter((it) => order(it) < 9)
    .sort((one, two) => order(one) - order(two) || newestFirst("createdAt")(one, two));
  return html`
    <p class="large">${number(["Running"])} run, ${down ? `${down} interrupted, ` : ""}${number(WAITING) - down} wait, ${number(["Failed"])} failed</p>
    <ul class="plain">${open.slice(0, 5).map(
      (it) => html`
      <li><a href=${`#/intents/${it.id}`}>${it.name}</a> <${Phase} intent=${it} /> ${it.reason ? html`<span class="brief"><${Words} text=${it.reason} /></span>` : html`<${Pages} intent=${it} />`}</li>`,
    )}
    </ul>
    ${open.length > 5 && html`<a href="#/intents">${open.length - 5} more</a>`}`;
}

const HIDDEN = "tombolo-no-steps";

/** What a newcomer has not tried yet, until the user hides it. */
function NextSteps({ map, node, intents }) {
  const [isHidden, setHidden] = useState(localStorage.getItem(HIDDEN) === "yes");
  const steps = [
    !intents.length && [
      "Run something",
      "An example comes with Tombolo: a page that says hello.",
      html`<${NewIntent} label="Run the example" />`,
    ],
    map.nodes.length < 2 &&
      node.issuer && ["Add a second machine", "Nodes of one domain share their capacity.", html`<${InviteNode} />`],
    !map.domains.length &&
      node.role === "supernode" && [
        "Invite a partner",
        "Another organisation then shares what it wants to share, and so do you.",
        html`<${InvitePartner} />`,
      ],
  ].filter(Boolean);
  const hide = () => {
    localStorage.setItem(HIDDEN, "yes");
    setHidden(true);
  };
  if (isHidden || !steps.length) return null;
  return html`
    <${Section} title="Next steps" actions=${html`<button type="button" class="small" onClick=${hide}>Hide</button>`}>
      <ol class="steps">${steps.map(([title, text, button]) => html`<li key=${title}><h3>${title}</h3><p>${text}</p>${button}</li>`)}</ol>
    <//>`;
}

export function Overview({ node }) {
  const tables = [
    useApi("/v1/map", "map"),
    useApi("/v1/flavours", "flavours"),
    useApi("/v1/allocations", "allocations"),
    useApi("/v1/contracts", "contracts"),
    useApi("/v1/intents", "intents"),
  ];
  const missing = tables.find((it) => !it.value);
  if (missing) return html`<p class=${missing.error ? "problem" : "soft"}>${missing.error ?? "Loading…"}</p>`;
  const [map, flavours, allocations, contracts, intents] = tables.map((it) => it.value);
  const live = contracts.filter(isLive);
  // A supernode buys what it sells: that is neither lent nor borrowed.
  const passed = live.filter((it) => it.role === "forwarder" && it.seller === node.id).length;
  return html`
    <${Warnings} node=${node} map=${map} />
    <div class="cards">
      <${Section} title="Capacity"><${Capacity} flavours=${flavours} allocations=${allocations} /><//>
      <${Section} title="Lent"><${Contracts} all=${live.filter((it) => it.role === "provider")} empty=${passed ? `This node passes on capacity of others under ${count(passed, "contract")}.` : "Nobody uses capacity of this node."} /><//>
      <${Section} title="Borrowed"><${Contracts} all=${live.filter((it) => it.role === "consumer")} empty="This node uses no capacity of others." /><//>
      <${Section} title="Intents"><${Work} intents=${intents} /><//>
    </div>
    <${OwnGpus} node=${node} />
    ${!isScreen() && html`<${NextSteps} map=${map} node=${node} intents=${intents} />`}
    <${Section} title="Nodes and partners"><${NodeMap} map=${map} domain=${node.domain.name} /><//>`;
}
