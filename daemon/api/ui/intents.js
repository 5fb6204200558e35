// Intents: the list, and one of them with its place, its story and its log.

import { Act } from "./act.js";
import { call, may, useApi } from "./api.js";
import { UsedGpus } from "./gpus.js";
import { useNames, Words } from "./names.js";
import { Age, Copy, newestFirst, Section, State, Table } from "./parts.js";
import { Story } from "./story.js";
import { count, price, relative, span, withText } from "./values.js";
import { html, useEffect, useRef, useState } from "./vendor/preact.js";

/** Colours in a log, as the API's calls return them. */
const COLOURS = /\\u\{1b\}\[[\d;]*m/g;
/** Lines of a log that the page keeps. */
const MOST_LINES = 2000;
/** Milliseconds before a failed request for a log is repeated. */
const RETRY_PAUSE = 1000;

export const Phase = ({ intent }) => html`<${State} name=${intent.phase} />`;

/** Writes the position of an intent in the line, or else the counts of its tasks. */
function progress({ position, tasks }) {
  if (position) {
    const start = position.startsAt > Date.now() ? `, starts ${relative(position.startsAt)}` : "";
    return `number ${position.number} in line${start}`;
  }
  if (!(tasks?.count > 1)) return "";
  return [
    `${tasks.succeeded} of ${count(tasks.count, "task")} succeeded`,
    tasks.failed > 0 && `${tasks.failed} failed`,
    tasks.running.length > 0 && `${tasks.running.length} running`,
    tasks.remainingMs >= 1000 && `about ${span(tasks.remainingMs / 1000)} left`,
  ]
    .filter(Boolean)
    .join(", ");
}

/** Only web addresses may become links. */
const isWeb = (address) => /^https?:\/\//.test(address ?? "");

/** Links to the pages of its workloads. */
export const Pages = ({ intent }) =>
  intent.workloads
    .flatMap((workload) => workload.endpoints)
    .map((endpoint) => {
      const address = endpoint.page ?? endpoint.url;
      return isWeb(address)
        ? html`<a href=${address} target="_blank" rel="noreferrer noopener">${endpoint.name}</a> `
        : html`<code>${endpoint.url}</code> `;
    });

/** Submits a text, or only checks it. */
async function submit(text, isCheck) {
  const all = await call("POST", `/v1/manifests${isCheck ? "?dryRun=true" : ""}`, text);
  const notes = all.flatMap((it) => it.notes);
  if (!isCheck && !notes.length) {
    location.hash = `#/intents/${all[0].id}`;
    return undefined;
  }
  const workloads = all.flatMap((it) =>
    it.workloads.map(
      (workload) =>
        `${workload.replicas} × ${workload.name} (cpu ${workload.resources.cpu}, memory ${workload.resources.memory})`,
    ),
  );
  return {
    isDone: !isCheck,
    text: isCheck ? "This is valid. Its workloads:" : "Submitted, with these remarks:",
    list: isCheck ? [...workloads, ...notes] : notes,
  };
}

const example = await fetch("ui/example.yaml").then((response) => response.text());

export const NewIntent = ({ label = "New intent" }) => html`
  <${Act} label=${label} title="New intent" verb="Run"
    text="An intent, or the Kubernetes manifests of an application."
    fields=${[{ name: "text", label: "YAML", kind: "long", value: example, required: true }]}
    command=${({ text }) => (text === example ? "tombolo intent new | tombolo submit --wait -" : withText("tombolo submit --wait", text))}
    extra=${{ label: "Check", run: ({ text }) => submit(text, true) }}
    run=${({ text }) => submit(text, false)} />`;

const Delete = ({ intent }) => {
  const isOver = ["Failed", "Succeeded"].includes(intent.phase);
  const contracts = intent.workloads.filter((workload) => workload.contract).length;
  const stops = `This stops ${count(intent.workloads.length, "workload")}, with the data${contracts ? `, and ends ${count(contracts, "contract")}` : ""}.`;
  return html`
    <${Act} label="Delete" title=${`Delete ${intent.name}?`} verb="Delete" isDanger
      text=${isOver ? "Nothing of it runs any more. Its log is deleted, too." : stops}
      command=${() => `tombolo delete ${intent.id}`}
      run=${async () => {
        await call("DELETE", `/v1/intents/${intent.id}`);
        location.hash = "#/intents";
      }} />`;
};

/** The chosen phase: it lasts while the user looks at an intent. */
let chosen = "";

export function Intents() {
  const data = useApi("/v1/intents", "intents");
  const [phase, setPhase] = useState(chosen);
  chosen = phase;
  const phases = [...new Set((data.value ?? []).map((it) => it.phase))].sort();
  const rows = data.value?.filter((it) => !phase || it.phase === phase).sort(newestFirst("createdAt"));
  const names = Map.groupBy(data.value ?? [], (it) => it.name);
  const columns = [
    [
      "Name",
      (it) =>
        html`<a href=${`#/intents/${it.id}`}>${it.name}</a>${names.get(it.name).length > 1 && html` <small>${it.id.slice(0, 8)}</small>`}`,
    ],
    ["Phase", (it) => html`<${Phase} intent=${it} />${progress(it) && html` <small>${progress(it)}</small>`}`],
    ["Submitted", (it) => html`<${Age} at=${it.createdAt} />`],
    ["Reason", (it) => html`<${Words} text=${it.reason} />`],
    ["Pages", (it) => html`<${Pages} intent=${it} />`],
  ];
  return html`
    <${Section} title="All intents" actions=${html`
      ${
        phases.length > 1 &&
        html`
        <select aria-label="Phase" value=${phase} onChange=${(event) => setPhase(event.target.value)}>
          <option value="">all phases</option>${phases.map((it) => html`<option>${it}</option>`)}
        </select>`
      }
      <${NewIntent} />`}>
      <${Table} data=${{ ...data, value: rows }} columns=${columns} label="Intents" id=${(it) => it.id} find empty="There are no intents. An intent describes a workload, and runs wherever there is room." />
    <//>`;
}

const QUESTIONS = { Running: "Why here?", Failed: "Why did it fail?" };

const ENDED = ["Failed", "Succeeded", "Deleted"];

const PATHS = {
  direct: (via) => `Traffic goes directly to ${via}.`,
  punched: (via) => `Traffic goes directly to ${via}, through a hole in the routers.`,
  supernode: (via) => `Traffic passes the supernode ${via}.`,
};

/** The offers for one workload, or the nodes that made the best ones. */
function Needs({ workload, nameOf }) {
  const { replicas, nodes, disconnected, paths, selector, offers, matching, failed, remedies } = workload;
  const names = replicas.length > 3 ? `${replicas[0]} to ${replicas.at(-1)}` : replicas.join(", ");
  const isPlaced = nodes.length >= replicas.length;
  return html`
    <div class="why">
      <p><b>${names}</b> needs <code>${selector || "nothing special"}</code>.
        ${nodes.length > 0 && ` ${[...new Set(nodes.map(nameOf))].join(", ")} made the best offer at that time.`}
        ${paths.map(({ kind, via }) => ` ${PATHS[kind](nameOf(via))}`)}
        ${disconnected?.length > 0 && html` <b>Not connected now: ${[...new Set(disconnected.map(nameOf))].join(", ")}</b>`}</p>
      ${
        !isPlaced &&
        html`
        <p>${count(offers, "offer")} known${offers ? ":" : ""}</p>
        <ul>
          ${matching.map((offer) => html`<li>${nameOf(offer.node)} has room: ${offer.why}, ${price(offer.price)}</li>`)}
          ${failed.map((it) => html`<li>${count(it.offers, "offer")} without <code>${it.condition}</code></li>`)}
        </ul>`
      }
      ${
        !isPlaced &&
        remedies.length > 0 &&
        html`
        <p>Any of these would let it run:</p>
        <ul>${remedies.map((remedy) => html`<li><${Words} text=${remedy} /></li>`)}</ul>`
      }
    </div>`;
}

/** Why an intent waits or runs where it does. Other nodes are asked, so only on request, or if it waits. */
function Explanation({ intent, nameOf }) {
  const [result, setResult] = useState(null);
  const isWaiting = Boolean(intent.reason) && !["Running", ...ENDED].includes(intent.phase);
  const explain = async () => {
    setResult({ ...result, isBusy: true });
    setResult(await call("GET", `/v1/intents/${intent.id}/explain`).catch((error) => ({ error: error.message })));
  };
  useEffect(() => {
    if (isWaiting) explain();
    else setResult(null);
  }, [isWaiting && intent.reason, intent.phase === "Running"]);
  const ask = (label) =>
    html`<p><button type="button" disabled=${result?.isBusy} onClick=${explain}>${result?.isBusy ? "Asking other nodes…" : label}</button></p>`;
  if (!result?.workloads)
    return result?.error
      ? html`<p class="problem">${result.error}</p>`
      : QUESTIONS[intent.phase] || result
        ? ask(QUESTIONS[intent.phase])
        : null;
  const { waitedS: waited, remainingS: remaining, workloads } = result;
  return html`
    ${waited != null && html`<p>It has waited for ${span(waited)}, and ${remaining == null ? "goes on trying" : `gives up in ${span(remaining)}`}.</p>`}
    ${workloads.map((it) => html`<${Needs} workload=${it} nameOf=${nameOf} />`)}
    ${isWaiting && ask("Ask again")}`;
}

function Log({ intent }) {
  const [workload, setWorkload] = useState("");
  const [lines, setLines] = useState([]);
  const [error, setError] = useState(null);
  const end = useRef(null);
  useEffect(() => {
    const abort = new AbortController();
    setLines([]);
    const follow = async () => {
      let from = 0;
      let replica = null;
      let key = 0;
      const show = (added) => {
        const keyed = added.map((line) => ({ ...line, key: key++ }));
        if (keyed.length) setLines((before) => [...before, ...keyed].slice(-MOST_LINES));
      };
      const note = (text) => show([{ stream: "soft", text: `(${text})` }]);
      while (!abort.signal.aborted) {
        const query = new URLSearchParams({ from, waitMs: 20_000, ...(workload && { workload }) });
        const log = await call("GET", `/v1/intents/${intent.id}/logs?${query}`, undefined, abort.signal).catch(
          (problem) => {
            if (!abort.signal.aborted) setError(problem.message);
          },
        );
        if (!log) {
          // The replica of a live intent gets a place again, and daemons restart.
          if (ENDED.includes(intent.phase)) return;
          await new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE));
          continue;
        }
        setError(null);
        const hasBegunAgain = log.next < from || Boolean(replica && log.workload && log.workload !== replica);
        replica = log.workload;
        if (hasBegunAgain) {
          note("The workload has restarted or moved: its log follows from its start.");
          from = 0;
          continue;
        }
        const missing = (log.lines[0]?.seq ?? log.next) - from;
        if (missing > 0) note(`${count(missing, "line")} missing: logs keep only the latest.`);
        from = log.next;
        show(log.lines);
        if (log.ended) return;
        await new Promise((resolve) => setTimeout(resolve, 300));
      }
    };
    follow();
    return () => abort.abort();
  }, [intent.id, workload, intent.phase]);
  useEffect(() => {
    const box = end.current;
    if (box && box.scrollHeight - box.scrollTop - box.clientHeight < 200) box.scrollTop = box.scrollHeight;
  }, [lines]);
  return html`
    <${Section} title="Log" actions=${
      intent.workloads.length > 1 &&
      html`
      <select aria-label="Workload" value=${workload} onChange=${(event) => setWorkload(event.target.value)}>
        ${intent.workloads.map((it, number) => html`<option value=${number ? it.name : ""}>${it.name}</option>`)}
      </select>`
    }>
      ${error && html`<p class="soft">${error}</p>`}
      <pre ref=${end} tabindex="0" role="region" aria-label="Log">${lines.length ? lines.map((line) => html`<span key=${line.key} class=${line.stream}>${line.text.replace(COLOURS, "")}${"\n"}</span>`) : "No output yet."}</pre>
    <//>`;
}

export function Intent({ id }) {
  const { value: intent, error } = useApi(`/v1/intents/${id}`, `intent:${id}`);
  const nameOf = useNames();
  if (!intent) return html`<p class=${error ? "problem" : "soft"}>${error ?? "Loading…"}</p>`;
  const columns = [
    ["Workload", (it) => it.name],
    ["State", (it) => html`${it.status}${it.reason && html`<br /><small>${it.reason}</small>`}`],
    ["Where", (it) => (it.contract ? html`under a contract with ${nameOf(it.node)}` : nameOf(it.node))],
    ["Price", (it) => price(it.price)],
    ["Page", (it) => html`<${Pages} intent=${{ workloads: [it] }} />`],
  ];
  return html`
    <${Section} title=${html`${intent.name} <${Phase} intent=${intent} />`} actions=${intent.phase !== "Deleted" && html`<${Delete} intent=${intent} />`}>
      ${progress(intent) && html`<p>${progress(intent)}</p>`}
      ${intent.reason && html`<p><${Words} text=${intent.reason} /></p>`}
      <${Table} data=${{ value: intent.workloads }} columns=${columns} label="Workloads" id=${(it) => it.name} empty="It has no workloads." />
      <${Explanation} intent=${intent} nameOf=${nameOf} />
      <details><summary>As commands</summary><${Copy} text=${`tombolo intents show ${intent.id}`} /><${Copy} text=${`tombolo explain ${intent.id}`} /></details>
    <//>
    <${UsedGpus} intent=${intent} />
    ${may("operate") && ["Deploying", "Running", "Succeeded", "Failed"].includes(intent.phase) && intent.workloads.some((it) => it.node) && html`<${Log} intent=${intent} />`}
    <${Section} title="Story"><${Story} steps=${intent.steps} phases=${intent.phasesMs} nameOf=${nameOf} hasNames=${intent.workloads.length > 1} /><//>`;
}
