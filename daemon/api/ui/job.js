// The tasks of a job. The node sorts them, so the browser only ever has one page.

import { useReadings } from "./api.js";
import { Output } from "./output.js";
import { Bar, Section, Table } from "./parts.js";
import { may } from "./session.js";
import { progress, TaskBadge } from "./states.js";
import { digits, span, word } from "./values.js";
import { html, useRef, useState } from "./vendor/preact.js";

const PAGE_SIZE = 10;
/** The characters of a task's value that the list shows. */
const MOST_CHARACTERS = 40;
/** A result may be stored just after its event, so the list is also read this often, in milliseconds. */
const INTERVAL = 5000;

export function Progress({ intent }) {
  const { count, succeeded, failed, running } = intent.tasks;
  const parts = Object.entries({ succeeded, failed, running: running.length }).filter(([, number]) => number > 0);
  return html`
    <div class="progress" role="progressbar" aria-label=${`Tasks of ${intent.name}`} aria-valuemax=${count} aria-valuenow=${succeeded + failed} aria-valuetext=${progress(intent)}>
      <${Bar} parts=${parts} total=${count} />
    </div>`;
}

/** A field for a number from 1 to `max`. Updates of the page don't overwrite what the user is typing. */
function Position({ label, value, max, set }) {
  const [draft, setDraft] = useState(null);
  const commit = ({ target }) => {
    set(Math.min(max, Math.max(1, Math.floor(target.value) || 1)));
    setDraft(null);
  };
  return html`<label>${label} <input type="number" min="1" max=${max} value=${draft ?? value} onInput=${(event) => setDraft(event.target.value)} onChange=${commit} /> of ${digits(max)}</label>`;
}

/** The value that a task got from `--each`. The tooltip has all of a long one. */
function Value({ task: { task, value } }) {
  if (!value || value === String(task)) return null;
  const characters = [...value];
  if (characters.length <= MOST_CHARACTERS) return value;
  return html`<span title=${value}>${characters.slice(0, MOST_CHARACTERS).join("")}…</span>`;
}

function details({ state, node, result }, nameOf) {
  const place = node && `on ${nameOf(node)}`;
  if (state === "running") return place;
  if (!result) return state !== "pending" && "no stored result";
  const { failure, durationMs, attempt } = result;
  const time = durationMs < 1000 ? `${durationMs} ms` : span(durationMs / 1000);
  return html`${failure?.reason} <small>after ${time} ${place}${attempt > 1 && `, attempt ${attempt}`}</small>`;
}

export function Tasks({ intent: { id, tasks }, nameOf }) {
  const [page, setPage] = useState(1);
  const [chosen, setChosen] = useState(null);
  const path = `/v1/intents/${id}/tasks?offset=${(page - 1) * PAGE_SIZE}&limit=${PAGE_SIZE}`;
  const { value, error } = useReadings(may("operate") && path, INTERVAL, `intent:${id}`);
  // The previous page stays until the next one arrives, so that the buttons don't move.
  const rows = useRef();
  if (value || error) rows.current = value?.tasks;
  const command = useRef([]);
  if (value) command.current = value.command;
  const output = useRef(null);
  if (!may("operate"))
    return html`<p class="soft">You need a login link with the operate scope to see the tasks and their output.</p>`;
  const task = chosen ?? tasks.failures[0]?.task ?? 1;
  const pages = Math.ceil(tasks.count / PAGE_SIZE);
  const choose = (number) => {
    setChosen(number);
    output.current.scrollIntoView({ block: "nearest" });
  };
  const columns = [
    [
      "Task",
      (it) =>
        html`<button type="button" aria-label=${`Output of task ${it.task}`} aria-pressed=${it.task === task} onClick=${() => choose(it.task)}>${it.task}</button><${Value} task=${it} />`,
    ],
    ["State", (it) => html`<${TaskBadge} state=${it.state} hasJobEnded=${tasks.ended} />`],
    ["Details", (it) => details(it, nameOf)],
  ];
  const pager = html`
    <button type="button" aria-label="Previous page" disabled=${page <= 1} onClick=${() => setPage(page - 1)}>←</button>
    <${Position} label="Page" value=${page} max=${pages} set=${setPage} />
    <button type="button" aria-label="Next page" disabled=${page >= pages} onClick=${() => setPage(page + 1)}>→</button>`;
  return html`
    <dl class="pairs">
      ${command.current.length > 0 && html`<dt>Command</dt><dd><code>${command.current.map(word).join(" ")}</code></dd>`}
      ${tasks.images?.length > 0 && html`<dt>Image</dt><dd>${tasks.images.join(", ")}</dd>`}
    </dl>
    <div class="halves tasks">
      <${Section} title="Tasks" actions=${pages > 1 && pager}>
        <${Table} data=${{ value: rows.current, error }} columns=${columns} label="Tasks" id=${(it) => it.task} empty="" />
      <//>
      <${Section} title="Output" actions=${tasks.count > 1 && html`<${Position} label="Task" value=${task} max=${tasks.count} set=${setChosen} />`}>
        <div ref=${output} class="stack"><${Output} key=${task} id=${id} task=${task} /></div>
      <//>
    </div>`;
}
