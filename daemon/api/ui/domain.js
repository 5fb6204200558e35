// The whole domain: its capacity in sum, and each of its nodes.

import { Act } from "./act.js";
import { useApi } from "./api.js";
import { CPU, MEMORY } from "./chart.js";
import { InviteNode } from "./invitations.js";
import { useNames } from "./names.js";
import { Age, Bar, Figure, Section, State, Table } from "./parts.js";
import { call } from "./session.js";
import { compare } from "./values.js";
import { html } from "./vendor/preact.js";

const GPUS = { title: "GPUs", field: "gpus", write: String };
/** The longest page of the API. Further nodes are in the sums and in the table, but without their capacity. */
const PAGE = 1000;

const Remove = ({ node, name }) => html`
  <${Act} label="Remove" title=${`Remove ${name} from the domain?`} needs="admin" isDanger text="Its contracts will end, and other nodes will refuse its requests."
    command=${() => `tombolo domain remove ${node}`} run=${async () => void (await call("DELETE", `/v1/domain/members/${node}`))} />`;

const reserved = ({ offered, free }, { field }) => [["used", offered[field] - free[field]]];

function Sums({ domain, resources }) {
  const { members, connected, offered, free } = domain;
  return html`
    <ul class="figures" aria-label="Capacity of the domain">
      <${Figure} title="Nodes" value=${members} text=${connected === members ? "all connected" : `${members - connected} not connected`} />
      ${resources.map(
        (it) => html`
        <${Figure} title=${it.title} value=${it.write(offered[it.field])} text=${`on offer, ${it.write(free[it.field])} free`}>
          <${Bar} parts=${reserved(domain, it)} total=${offered[it.field]} />
        <//>`,
      )}
    </ul>`;
}

export function Domain({ node }) {
  const { value: domain, error } = useApi(`/v1/domain?limit=${PAGE}`, "map");
  const members = useApi("/v1/domain/members", "members");
  const connections = new Map(useApi("/v1/peers", "peers").value?.map((it) => [it.node, it.connection]));
  const nameOf = useNames();
  if (!domain) return html`<p class=${error ? "problem" : "soft"}>${error ?? "Loading…"}</p>`;
  const capacities = new Map(domain.nodes.map((it) => [it.node, it]));
  const resources = [CPU, MEMORY, ...(domain.offered.gpus ? [GPUS] : [])];
  // Only supernodes hear of all offers.
  const isPartial = node.role !== "supernode" && domain.nodes.some((it) => !it.self && !it.offered);
  const capacity = (resource) => (member) => {
    const it = capacities.get(member.node);
    if (isPartial && it && !it.offered && !it.self) return html`<span class="soft">unknown</span>`;
    const total = it?.offered?.[resource.field];
    return (
      total > 0 &&
      html`<${Bar} parts=${reserved(it, resource)} total=${total} text=${`${resource.write(it.free[resource.field])} free`} />`
    );
  };
  const state = (it) => html`
    <${State} name=${it.revoked ? "removed" : it.connected ? "connected" : "not connected"} />
    ${connections.get(it.node)?.punched && html` <small>using hole punching</small>`}
    ${!it.self && !it.connected && it.lastHeardAt && html` <small>last seen <${Age} at=${it.lastHeardAt} /></small>`}`;
  // Problems first.
  const rows = members.value?.toSorted(
    (one, two) =>
      one.revoked - two.revoked || one.connected - two.connected || compare(nameOf(one.node), nameOf(two.node)),
  );
  return html`
    ${isPartial && html`<p class="soft">These totals only include the offers that this node knows about. A supernode's dashboard shows all of them.</p>`}
    <${Sums} domain=${domain} resources=${resources} />
    <${Section} title=${`Nodes in ${domain.name}`} actions=${node.issuer ? html`<${InviteNode} />` : html`<span class="soft">To invite or remove nodes, use the node that created the domain.</span>`}>
      <${Table} data=${{ ...members, value: rows }} label="Nodes" id=${(it) => it.node} empty=""
        columns=${[
          [
            "Name",
            (it) =>
              html`${nameOf(it.node)}${it.self && html` <small>this node</small>`}<small class="id">${it.node}</small>`,
          ],
          ["Role", (it) => it.role],
          ["State", state],
          ...resources.map((it) => [it.title, capacity(it)]),
          ["Certificate expires", (it) => html`<${Age} at=${it.expiresAt} />`],
          [
            "",
            (it) =>
              node.issuer && !it.self && !it.revoked && html`<${Remove} node=${it.node} name=${nameOf(it.node)} />`,
          ],
        ]} />
    <//>`;
}
