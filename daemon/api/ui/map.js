// The domain and its partners, drawn so that 1,000 nodes stay readable: one square for each node, at a fixed place.

import { State } from "./parts.js";
import { compare, count } from "./values.js";
import { html } from "./vendor/preact.js";

/** From this number of nodes on, their names show only for the pointer. */
const MANY = 24;

const nameOf = (node) => node.name ?? `…${node.node.slice(-8)}`;
const byName = (one, other) => compare(nameOf(one), nameOf(other));

function describe(node) {
  const cores = node.offeredMillicores / 1000;
  const capacity = cores ? `${node.freeMillicores / 1000} of ${cores} cores free` : "no known offers";
  return `${nameOf(node)} (${node.role}): ${node.connected ? capacity : "not connected"}`;
}

/** Returns the text for each node: machines of the same name get the end of their id, as in all tables. */
function labels(nodes) {
  const names = nodes.map(nameOf);
  const isShared = (name) => names.indexOf(name) !== names.lastIndexOf(name);
  return names.map((name, at) => (nodes[at].name && isShared(name) ? `${name} …${nodes[at].node.slice(-4)}` : name));
}

const Node = ({ node, label }) => {
  const { offeredMillicores: all, freeMillicores: free } = node;
  // Classes for tenths: browsers draw a thousand of them faster than a thousand different styles.
  const used = all ? Math.round((10 * (all - free)) / all) : 0;
  const kind = !node.connected ? "lost" : all ? "" : "none";
  return html`<li title=${describe(node)}><i class=${`${node.role} ${kind} used-${used}`} />${label}</li>`;
};

const Domain = ({ domain }) => html`
  <li>
    <h4>${domain.name} <${State} name=${domain.state} /></h4>
    <p>${domain.borrowed ? `← ${count(domain.borrowed, "contract")}: we use their capacity` : ""}</p>
    <p>${domain.lent ? `→ ${count(domain.lent, "contract")}: they use our capacity` : ""}</p>
  </li>`;

/** Returns the nodes that are not connected, by name. */
export const lostNodes = (map) =>
  map.nodes
    .filter((node) => !node.connected)
    .sort(byName)
    .map(nameOf);

/** The map, and its summary for people who don't see it. */
export function NodeMap({ map, domain }) {
  const all = map.nodes.toSorted(byName);
  const shown = all.length > MANY ? [] : labels(all);
  return html`
    <div class="map">
      <div class="domain">
        <h3>${domain} <span class="soft">${count(all.length, "node")}</span></h3>
        <ul class=${all.length > MANY ? "nodes many" : "nodes"} aria-hidden="true">
          ${all.map((node, at) => html`<${Node} key=${node.node} node=${node} label=${shown[at]} />`)}
        </ul>
        <small>A circle is a supernode. The filled part shows how much capacity is reserved.</small>
      </div>
      ${map.domains.length > 0 && html`<ul class="partners" aria-label="Partners">${map.domains.map((it) => html`<${Domain} key=${it.name} domain=${it} />`)}</ul>`}
    </div>`;
}
