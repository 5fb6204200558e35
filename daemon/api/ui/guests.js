// The guests of a lent machine, with the button that takes it back.

import { Act } from "./act.js";
import { Section, Table } from "./parts.js";
import { call, isScreen } from "./session.js";
import { amounts, word } from "./values.js";
import { html } from "./vendor/preact.js";

const Pause = () => html`
  <${Act} label="Pause lending" verb="Pause" text="Borrowers' workloads stop within their notice period, and no new ones start. Your own workloads keep running, as do those that can't be preempted."
    fields=${[{ name: "duration", label: "Duration", hint: "For example 3h. Leave it empty to pause until you resume." }]}
    command=${({ duration }) => `tombolo lend --pause${duration && ` ${word(duration)}`}`}
    run=${async ({ duration }) => void (await call("POST", "/v1/loans/pause", { duration: duration || null }))} />`;

const Resume = () => html`
  <${Act} label="Resume lending" verb="Resume" command=${() => "tombolo lend --resume"}
    run=${async () => void (await call("POST", "/v1/loans/resume"))} />`;

function departure({ notice, deadline }) {
  if (deadline) return `by ${new Date(deadline).toLocaleTimeString()}`;
  return notice ? `within ${notice} when you need the machine` : "when its contract ends";
}

export function Guests({ lending: { lent, paused, closed, resumesAt, hours, guests } }) {
  if (!lent && !closed) return null;
  return html`
    <${Section} title="Guests" actions=${!isScreen() && html`<${paused ? Resume : Pause} />`}>
      ${
        closed &&
        html`<p role="status">
          ${paused ? "Lending is paused. " : "This machine is outside its lending hours. "}
          ${resumesAt && `Lending resumes on ${new Date(resumesAt).toLocaleString([], { dateStyle: "full", timeStyle: "short" })}.`}
        </p>`
      }
      ${hours && html`<p class="soft">Lending hours: ${hours}</p>`}
      <${Table} data=${{ value: guests }} label="Guests" id=${(it) => it.allocation} empty="No other domain is using this machine."
        columns=${[
          ["Borrower", (it) => it.borrower ?? "unknown"],
          ["Capacity", (it) => amounts(it.resources)],
          ["Leaves", departure],
        ]} />
    <//>`;
}
