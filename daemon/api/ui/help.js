// Help: the states, the words and the first commands.

import { Section } from "./parts.js";
import { Badge, STATES } from "./states.js";
import { html } from "./vendor/preact.js";

const WORDS = {
  Workload: "Something that you run, such as a web service or a job. Tombolo finds machines for it.",
  Replica: "One running copy of a workload's program.",
  Node: "A machine on which Tombolo runs.",
  Domain: "The nodes of one organisation. A supernode is a node that represents the domain to others.",
  Partner: "Another domain that yours shares capacity with.",
  Zone: "A set of nodes that partners may use.",
  Offer: "Capacity that a node makes available to others, and its price.",
  Contract: "A signed agreement to use part of an offer for a set time.",
  Loan: "Permission for another domain to use a machine, up to a limit.",
  Provider: "A node or domain that runs workloads for others.",
  Borrower: "Somebody who runs workloads on a provider's machine.",
  Task: "One run of a job's program. A job can have many tasks.",
};

const COMMANDS = [
  ["Run an image", "tombolo submit --image nginx --port 80"],
  ["Lend this machine", "tombolo lend"],
  ["Use a lent machine", "tombolo join INVITATION"],
  ["Find problems", "tombolo doctor"],
  ["Set up a wall display", "tombolo ui --screen"],
  ["List all commands", "tombolo help --all"],
];

const Pairs = ({ all }) =>
  html`<dl class="pairs">${all.map(([term, text]) => html`<dt>${term}</dt><dd>${text}</dd>`)}</dl>`;

export const Help = () => html`
  <div class="halves">
    <${Section} title="States"><${Pairs} all=${Object.entries(STATES).map(([state, [, , text]]) => [html`<${Badge} state=${state} />`, text])} /><//>
    <${Section} title="Glossary"><${Pairs} all=${Object.entries(WORDS)} /><//>
  </div>
  <div class="halves">
    <${Section} title="Commands"><${Pairs} all=${COMMANDS.map(([purpose, text]) => [purpose, html`<code>${text}</code>`])} /><//>
    <${Section} title="This dashboard">
      <p>Pages update automatically. Each dialog shows the equivalent command.</p>
      <p>Press <kbd>/</kbd> to search, and <kbd>Esc</kbd> to close a dialog.</p>
      <p>A bookmark works for 30 days in this browser, or until you log out. Run <code>tombolo ui</code> to log in again.</p>
      <p>The manual is in <code>/usr/share/doc/tombolo</code>, and in the repository's <code>docs</code> folder. Your scripts can use <a href="openapi.json" target="_blank">the same API</a> as this page.</p>
    <//>
  </div>`;
