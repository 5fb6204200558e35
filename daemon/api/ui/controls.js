// The buttons that scale, restart, stop, start, retry, delete and restore an intent.

import { Act } from "./act.js";
import { useApi } from "./api.js";
import { useServices } from "./services.js";
import { call, download } from "./session.js";
import { hasEnded } from "./states.js";
import { count, options, word } from "./values.js";
import { html } from "./vendor/preact.js";

const consequences = (intent, action) => () => `/v1/intents/${intent.id}/consequences?of=${action}`;

function Scale({ intent, replicas }) {
  const names = Object.keys(replicas);
  // Fields have numbers as their names: those of workloads come from users.
  const wanted = (values) => names.map((name, at) => [name, Number(values[at])]);
  return html`
    <${Act} label="Scale" isForUsers title=${`Scale ${intent.name}`} text="The replicas of a workload share one address."
      fields=${names.map((name, at) => ({ name: at, label: `Replicas of ${name}`, kind: "number", min: 1, max: 65_535, value: replicas[name], required: true, isShort: true }))}
      command=${(values) =>
        `tombolo scale ${intent.id} ${wanted(values)
          .map((pair) => word(pair.join("=")))
          .join(" ")}`}
      run=${async (values) => void (await call("POST", `/v1/intents/${intent.id}/scale`, { replicas: Object.fromEntries(wanted(values)) }))} />`;
}

const Restart = ({ intent, names }) => html`
  <${Act} label="Restart" isForUsers title=${`Restart ${intent.name}?`} text="Its replicas will restart on the same machines."
    consequences=${consequences(intent, "restart")}
    fields=${names.length > 1 ? [{ name: "workload", label: "Workload", choices: [["", "all"], ...names.map((it) => [it, it])] }] : []}
    command=${(values) => `tombolo restart ${intent.id}${options(values)}`}
    run=${async ({ workload }) => void (await call("POST", `/v1/intents/${intent.id}/restart${workload ? `?${new URLSearchParams({ workload })}` : ""}`))} />`;

const Stop = ({ intent }) => html`
  <${Act} label="Stop" isForUsers title=${`Stop ${intent.name}?`} isDanger text="Running tasks are interrupted, and no new ones start. The results so far are kept, and you can continue the job with Retry."
    command=${() => `tombolo job stop ${intent.id}`}
    run=${async () => void (await call("POST", `/v1/intents/${intent.id}/stop`))} />`;

const StopServices = ({ intent }) => html`
  <${Act} label="Stop" isForUsers title=${`Stop ${intent.name}?`} text="Its services release their cores and memory, but keep their addresses."
    consequences=${consequences(intent, "stop")} command=${() => `tombolo stop ${intent.id}`}
    run=${async () => void (await call("POST", `/v1/intents/${intent.id}/services/stop`, { services: [] }))} />`;

const StartServices = ({ intent }) => html`
  <${Act} label="Start" isForUsers isMain title=${`Start ${intent.name}?`} text=${`This starts ${intent.stopped.join(", ")}.`}
    consequences=${consequences(intent, "start")} command=${() => `tombolo start ${intent.id}`}
    run=${async () => void (await call("POST", `/v1/intents/${intent.id}/services/start`, { services: [] }))} />`;

const Download = ({ intent }) => html`
  <${Act} label="Download results" isForUsers title=${`Download the results of ${intent.name}`} verb="Download"
    text=${`The archive has the files that the command writes${intent.tasks.isSweep ? ", with a table of the tasks" : ", without the task's output"}. This node keeps the results after the download. For several gigabytes, use the command instead.`}
    command=${() => `tombolo job fetch ${intent.id}`}
    run=${() => download(`/v1/intents/${intent.id}/download`, `${intent.name}.tar`)} />`;

/** Limits can only change once the job has ended. */
const NEW_LIMITS = [
  {
    name: "memory",
    label: "Memory per task",
    placeholder: "unchanged",
    hint: "For example 4Gi.",
    pattern: "[0-9.]+[MGT]i?",
    isShort: true,
  },
  { name: "time", label: "Time limit per task", placeholder: "unchanged", hint: "For example 2h.", isShort: true },
];

const Retry = ({ intent }) => html`
  <${Act} label="Retry" isForUsers title=${`Retry ${intent.name}?`} text="Failed and unfinished tasks run again. Those that have succeeded keep their results."
    fields=${intent.tasks.ended ? NEW_LIMITS : []}
    command=${(values) => `tombolo job retry ${intent.id} --detach${options(values)}`}
    run=${async ({ memory, time }) => void (await call("POST", `/v1/intents/${intent.id}/retry`, { memory: memory || null, time: time || null }))} />`;

function Delete({ intent }) {
  const contracts = intent.workloads.filter((workload) => workload.contract).length;
  const stops = `This stops ${count(intent.workloads.length, "replica")}${contracts ? ` and ends ${count(contracts, "contract")}` : ""}.`;
  return html`
    <${Act} label="Delete" isForUsers title=${`Delete ${intent.name}?`} verb="Delete" isDanger
      text=${hasEnded(intent) || intent.state === "stopped" ? "Its replicas have already stopped. This also deletes its log." : stops}
      consequences=${consequences(intent, "delete")}
      command=${() => `tombolo delete ${intent.id}`}
      run=${async () => {
        await call("DELETE", `/v1/intents/${intent.id}`);
        location.hash = "#/intents";
      }} />`;
}

const Restore = ({ intent }) => html`
  <${Act} label="Restore" isForUsers isMain title=${`Restore ${intent.name}?`} text=${`It starts again, with the data of ${intent.kept.map((data) => data.workload).join(", ")}.`}
    command=${() => `tombolo intents restore ${intent.id}`}
    run=${async () => void (await call("POST", `/v1/intents/${intent.id}/restore`))} />`;

const Erase = ({ intent }) => html`
  <${Act} label="Erase data" isForUsers isDanger title=${`Erase the data of ${intent.name}?`} verb="Erase"
    text=${`The data of ${intent.kept.map((data) => data.workload).join(", ")} is deleted now, and the workload can no longer be restored.`}
    command=${() => `tombolo delete ${intent.id} --delete-data`}
    run=${async () => void (await call("DELETE", `/v1/intents/${intent.id}?deleteData=true`))} />`;

export function Controls({ intent }) {
  const { services } = useServices(intent);
  const isService = !hasEnded(intent) && !intent.tasks;
  const replicas = useApi(isService && `/v1/intents/${intent.id}/scale`, `intent:${intent.id}`).value?.replicas ?? {};
  const names = Object.keys(replicas);
  const tasks = intent.phase !== "Deleted" && intent.tasks;
  return html`
    ${tasks && (tasks.ended ? tasks.succeeded < tasks.count : tasks.failed > 0) && html`<${Retry} intent=${intent} />`}
    ${tasks && !tasks.ended && html`<${Stop} intent=${intent} />`}
    ${tasks && (tasks.ended || tasks.succeeded + tasks.failed > 0) && html`<${Download} intent=${intent} />`}
    ${isService && intent.stopped?.length > 0 && html`<${StartServices} intent=${intent} />`}
    ${isService && intent.state !== "stopped" && html`<${StopServices} intent=${intent} />`}
    ${names.length > 0 && html`<${Scale} intent=${intent} replicas=${replicas} />`}
    ${names.length > 0 && intent.workloads.some((it) => it.node) && html`<${Restart} intent=${intent} names=${services.map((it) => it.name)} />`}
    ${hasEnded(intent) && intent.kept && !intent.tasks && html`<${Restore} intent=${intent} />`}
    ${intent.phase === "Deleted" && intent.kept && html`<${Erase} intent=${intent} />`}
    ${intent.phase !== "Deleted" && html`<${Delete} intent=${intent} />`}`;
}
