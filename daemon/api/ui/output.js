// The output of one task: live while it runs, and from its stored result afterwards.

import { useReadings } from "./api.js";
import { COLOURS, Console } from "./log.js";
import { call, printable } from "./session.js";
import { html, useEffect, useState } from "./vendor/preact.js";

const STREAMS = { stdout: "Standard output", stderr: "Standard error" };
/** The characters that are kept of a live stream: about as many as the node returns of a stored one. */
const MOST_CHARACTERS = 2 ** 16;
/** Milliseconds between two requests for live output, and for the stored result. */
const LIVE_INTERVAL = 1000;
const STORED_INTERVAL = 5000;

const eachStream = (create) => Object.fromEntries(Object.keys(STREAMS).map((name) => [name, create(name)]));
const emptyStream = () => ({ text: "", skipped: 0, offset: 0, decoder: new TextDecoder() });

function append({ text, skipped, offset, decoder }, base64) {
  const added = Uint8Array.from(atob(base64), (it) => it.charCodeAt(0));
  const all = text + printable(decoder.decode(added, { stream: true }));
  const excess = Math.max(0, all.length - MOST_CHARACTERS);
  return { text: all.slice(excess), skipped: skipped + excess, offset: offset + added.length, decoder };
}

function useLive(id, task, isRunning) {
  const [shown, setShown] = useState(null);
  useEffect(() => {
    const abort = new AbortController();
    const follow = async () => {
      let streams = eachStream(emptyStream);
      let run = null;
      while (!abort.signal.aborted) {
        const query = new URLSearchParams({
          task,
          ...(run !== null && { run }),
          ...eachStream((name) => streams[name].offset),
        });
        const part = await call("GET", `/v1/intents/${id}/output?${query}`, undefined, abort.signal).catch(() => null);
        if (part?.run != null) {
          streams = eachStream((name) => append(part.run === run ? streams[name] : emptyStream(), part[name]));
          run = part.run;
          setShown(streams);
          // Catch up with long output without pausing.
          if (part.stdout.length + part.stderr.length > MOST_CHARACTERS) continue;
        }
        await new Promise((resolve) => setTimeout(resolve, LIVE_INTERVAL));
      }
    };
    setShown(null);
    if (isRunning) follow();
    return () => abort.abort();
  }, [id, task, isRunning]);
  return shown;
}

/** Removes colours, and the lines that a progress bar has overwritten. */
const tidy = (text) =>
  text
    .replace(COLOURS, "")
    .split("\n")
    .map((line) => line.split("\r").findLast(Boolean) ?? "")
    .join("\n");

function absence({ state, result }, streams) {
  if (state === "running")
    return streams ? "No output yet." : "This task is running. Its output appears here as soon as it is available.";
  if (result) return "This task printed nothing.";
  return state === "pending" ? "This task hasn't run yet." : "This task has no stored result.";
}

export function Output({ id, task }) {
  const { value: stored, error } = useReadings(`/v1/intents/${id}/tasks/${task}`, STORED_INTERVAL, `intent:${id}`);
  const isRunning = stored?.state === "running";
  const live = useLive(id, task, isRunning);
  if (!stored) return html`<p class=${error ? "problem" : "soft"}>${error ?? "Loading…"}</p>`;
  const streams = isRunning ? live : stored;
  const result = isRunning ? null : stored.result;
  const names = Object.keys(STREAMS).filter((name) => streams?.[name].text);
  return html`
    ${result?.failure && html`<p class="problem">Attempt ${result.attempt}: ${result.failure.reason}</p>`}
    ${result?.notes.map((note) => html`<p class="soft">${note}</p>`)}
    ${!names.length && html`<p class="soft">${absence(stored, streams)}</p>`}
    ${names.map((name) => html`<div key=${name}><small>${STREAMS[name]}</small><${Console} label=${STREAMS[name]}>${tidy(streams[name].text)}<//></div>`)}
    ${names.some((name) => streams[name].skipped > 0) && html`<p class="soft">Only the end of the output is shown. To see all of it, run <code>tombolo job logs ${id}/${task}</code></p>`}`;
}
