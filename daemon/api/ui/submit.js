// New intents: from a text, or the example.

import { Act } from "./act.js";
import { refresh } from "./api.js";
import { Words } from "./names.js";
import { call, may } from "./session.js";
import { withText } from "./values.js";
import { html, useState } from "./vendor/preact.js";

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
    text: isCheck ? "This is valid, and would run these workloads:" : "Submitted, with these notes:",
    list: isCheck ? [...workloads, ...notes] : notes,
  };
}

const example = await fetch("ui/example.yaml").then((response) => response.text());

export const NewIntent = () => html`
  <${Act} label="New workload" isForUsers verb="Run"
    text="Paste an intent file, a Compose file or Kubernetes manifests, or edit the example below."
    fields=${[{ name: "text", label: "YAML", kind: "long", value: example, required: true }]}
    command=${({ text }) => (text === example ? "tombolo intent new | tombolo submit --wait -" : withText("tombolo submit --wait", text))}
    extra=${{ label: "Check", run: ({ text }) => submit(text, true) }}
    run=${({ text }) => submit(text, false)} />`;

/** Runs the example at once. */
export function RunExample() {
  const [result, setResult] = useState({});
  const run = async () => {
    setResult({ isBusy: true });
    setResult(
      await submit(example, false).then(
        () => ({}),
        (error) => ({ error: error.message }),
      ),
    );
    refresh();
  };
  return html`
    <button type="button" class="main" disabled=${!may("operate") || result.isBusy} onClick=${run}>Run the example</button>
    ${result.error && html`<p class="problem" role="alert"><${Words} text=${result.error} /></p>`}`;
}
