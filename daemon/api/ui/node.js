// This node: its checks, the members of its domain, its customers, virtual nodes and tokens.

import { Act } from "./act.js";
import { call, may, useApi } from "./api.js";
import { InviteNode } from "./invitations.js";
import { useNames, Words } from "./names.js";
import { Age, Section, State, Table } from "./parts.js";
import { amounts, options, price, word } from "./values.js";
import { html, useEffect, useState } from "./vendor/preact.js";

function Checks() {
  const [report, setReport] = useState({});
  const [isAll, setAll] = useState(false);
  const check = async () => {
    setReport({ ...report, isBusy: true });
    setReport(await call("GET", "/v1/doctor").catch((error) => ({ error: error.message })));
  };
  useEffect(() => void check(), []);
  const rows = report.checks?.filter((it) => isAll || it.remedy);
  return html`
    <${Section} title="Checks" actions=${html`
      <label class="check"><input type="checkbox" checked=${isAll} onChange=${(event) => setAll(event.target.checked)} /> show all</label>
      <button type="button" disabled=${report.isBusy} onClick=${check}>${report.isBusy ? "Checking…" : "Check again"}</button>`}>
      <${Table} data=${{ value: rows, error: report.error }} label="Checks" id=${(it) => it.id + it.found} empty=${`All ${report.checks?.length} checks passed.`}
        columns=${[
          ["Result", (it) => html`<${State} name=${it.result} />`],
          ["Check", (it) => it.id],
          ["Found", (it) => html`<${Words} text=${it.found} />`],
          ["Remedy", (it) => html`<${Words} text=${it.remedy} />`],
        ]} />
    <//>`;
}

const Remove = ({ node, name }) => html`
  <${Act} label="Remove" title=${`Remove ${name} from the domain?`} needs="admin" isDanger text="Other nodes then refuse it. Its contracts end."
    command=${() => `tombolo domain remove ${node}`} run=${async () => void (await call("DELETE", `/v1/domain/members/${node}`))} />`;

function Members({ node, nameOf }) {
  const members = useApi("/v1/domain/members", "members");
  const connections = new Map(useApi("/v1/peers", "peers").value?.map((it) => [it.node, it.connection]));
  const path = (connection) => connection && (connection.punched ? "punched" : "direct");
  // Problems first.
  const rows = members.value?.toSorted(
    (one, two) =>
      one.revoked - two.revoked ||
      one.connected - two.connected ||
      nameOf(one.node).localeCompare(nameOf(two.node), undefined, { numeric: true }),
  );
  return html`
    <${Section} title="Nodes of the domain" actions=${node.issuer ? html`<${InviteNode} />` : html`<span class="soft">The node that created the domain invites and removes nodes.</span>`}>
      <${Table} data=${{ ...members, value: rows }} label="Nodes" id=${(it) => it.node} empty=""
        columns=${[
          ["Name", (it) => html`${nameOf(it.node)}${it.self && html` <small>this node</small>`}`],
          ["Role", (it) => it.role],
          ["State", (it) => html`<${State} name=${it.revoked ? "removed" : it.connected ? "connected" : "Silent"} />`],
          ["Path", (it) => path(connections.get(it.node))],
          ["Heard", (it) => !it.self && !it.connected && html`<${Age} at=${it.lastHeardAt} />`],
          ["Certificate ends", (it) => html`<${Age} at=${it.expiresAt} />`],
          ["Id", (it) => html`<small>${it.node}</small>`],
          [
            "",
            (it) =>
              node.issuer && !it.self && !it.revoked && html`<${Remove} node=${it.node} name=${nameOf(it.node)} />`,
          ],
        ]} />
    <//>`;
}

function Tokens() {
  const tokens = useApi("/v1/tokens", "tokens");
  const create = html`
    <${Act} label="New token" needs="admin" verb="Create" text="For another person or program."
      fields=${[
        { name: "name", label: "Name", required: true },
        {
          name: "scope",
          label: "Rights",
          choices: [
            ["read", "read: see everything but logs and secrets"],
            ["operate", "operate: also run workloads and trade"],
            ["admin", "admin: everything"],
          ],
        },
        { name: "ttl", label: "Valid for", value: "90d" },
      ]}
      command=${({ name, ...rest }) => `tombolo token create ${word(name)}${options(rest)}`}
      run=${async (values) => ({ text: "Nobody can read it again. Use it as TOMBOLO_TOKEN.", copy: (await call("POST", "/v1/tokens", values)).token })} />`;
  return html`
    <${Section} title="Tokens" actions=${create}>
      <${Table} data=${tokens} label="Tokens" id=${(it) => it.name} empty="Only the token of this node's user exists."
        columns=${[
          ["Name", (it) => it.name],
          ["Rights", (it) => it.scope],
          ["Ends", (it) => html`<${Age} at=${it.expiresAt} />`],
          [
            "",
            (it) => html`
            <${Act} label="Revoke" title=${`Revoke ${it.name}?`} needs="admin" isDanger command=${() => `tombolo token revoke ${word(it.name)}`}
              run=${async () => void (await call("DELETE", `/v1/tokens/${encodeURIComponent(it.name)}`))} />`,
          ],
        ]} />
    <//>`;
}

export function ThisNode({ node }) {
  const nameOf = useNames();
  const hosted = useApi("/v1/hosted", "hosted", "contracts");
  const virtual = useApi("/v1/virtual-nodes", "virtual-nodes");
  return html`
    <p class="soft">${node.id}, version ${node.version}</p>
    ${may("operate") && html`<${Checks} />`}
    <${Members} node=${node} nameOf=${nameOf} />
    <${Section} title="Runs here for others">
      <${Table} data=${hosted} label="Workloads of others" id=${(it) => it.contract + it.workload} empty="No workload of another node runs here."
        columns=${[
          ["Workload", (it) => it.workload],
          ["State", (it) => html`<${State} name=${it.status} /> <small>${it.reason}</small>`],
          ["Customer", (it) => nameOf(it.customer)],
          ["Since", (it) => html`<${Age} at=${it.since} />`],
          ["Capacity", (it) => amounts(it.resources)],
          ["Price", (it) => price(it.price)],
        ]} />
    <//>
    ${
      virtual.value?.length > 0 &&
      html`
      <${Section} title="Virtual nodes">
        <${Table} data=${virtual} label="Virtual nodes" id=${(it) => it.id} empty=""
          columns=${[
            ["Node", (it) => html`<code>${it.id.slice(0, 8)}</code>`],
            ["State", (it) => html`<${State} name=${it.ready ? "Running" : it.phase} /> <small>${it.reason}</small>`],
            ["Capacity", (it) => amounts(it.resources)],
            ["Pods", (it) => it.pods],
            ["Price", (it) => price(it.price)],
          ]} />
      <//>`
    }
    ${may("admin") && html`<${Tokens} />`}`;
}
