// The story of an intent: each node is a column, and time goes down.

import { html } from "./vendor/preact.js";

const PHASES = [
  ["discover", "find offers"],
  ["reserve", "sign contracts"],
  ["peer", "connect"],
  ["deploy", "start"],
];

/** Nodes of other domains appear only as the letters of their role. */
const ROLES = { P: "provider", SP: "provider's supernode", SC: "borrower's supernode", C: "borrower", K: "catalogue" };

/** Joins steps in a row at the same node. */
function blocks(steps) {
  const joined = [];
  for (const step of steps) {
    const last = joined.at(-1);
    if (last?.node === step.node) last.steps.push(step);
    else joined.push({ node: step.node, steps: [step] });
  }
  return joined;
}

export function Story({ steps, phases, nameOf, hasNames }) {
  if (!steps?.length) return html`<p class="soft">Nothing has happened yet.</p>`;
  const nodes = [...new Set(steps.map((step) => step.node))];
  const name = (node) => ROLES[node] ?? (node.length > 8 ? nameOf(node) : node);
  const columns = { gridTemplateColumns: `3.5rem repeat(${nodes.length}, minmax(11rem, 1fr))` };
  const parts = PHASES.filter(([phase]) => phases[phase] != null).map(([phase, text]) => `${text} ${phases[phase]} ms`);
  return html`
    ${phases.total != null && html`<p><b>Started in ${phases.total} ms: </b>${parts.join(", ")}</p>`}
    <div class="scroll" tabindex="0" role="region" aria-label="Steps">
      <ol class="story">
        <li class="head" style=${columns} aria-hidden="true"><span>ms</span>${nodes.map((node) => html`<span>${name(node)}</span>`)}</li>
        ${blocks(steps).map((block, number, all) => {
          const [column, before] = [nodes.indexOf(block.node), nodes.indexOf(all[number - 1]?.node ?? block.node)];
          const arrow = { gridColumn: `${Math.min(column, before) + 2} / ${Math.max(column, before) + 3}` };
          return html`
            <li style=${columns}>
              ${column !== before && html`<i class=${column > before ? "arrow right" : "arrow left"} style=${arrow} aria-hidden="true" />`}
              <span class="soft">${block.steps[0].atMs}</span>
              <ul style=${{ gridColumn: column + 2 }}>
                <li class="where"><b>${name(block.node)}</b></li>
                ${block.steps.map((step) => html`<li>${step.what}${hasNames && step.workload && html` <small>${step.workload}</small>`}</li>`)}
              </ul>
            </li>`;
        })}
      </ol>
    </div>`;
}
