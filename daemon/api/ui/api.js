// Tables of the API that stay up to date.

import { address, call, connection, end, setConnection, token } from "./session.js";
import { useEffect, useState } from "./vendor/preact.js";

/** Tables change at most this often, in milliseconds. */
const PAUSE = 1000;

/** What the page shows now, by path. */
const shown = new Map();
let stream = null;

class Resource {
  constructor(path, tables) {
    Object.assign(this, { path, tables, value: undefined, error: null, users: new Set(), isBusy: false, isOld: true });
  }

  /** Reads it again, now or after the pause. */
  async refresh() {
    this.isOld = true;
    if (this.isBusy) return;
    this.isBusy = true;
    while (this.isOld && this.users.size) {
      this.isOld = false;
      try {
        this.value = await call("GET", this.path);
        this.error = null;
      } catch (error) {
        this.error = error.message;
      }
      this.users.forEach((draw) => draw({}));
      await new Promise((resolve) => setTimeout(resolve, PAUSE));
    }
    this.isBusy = false;
  }
}

/**
 * Returns what a `GET` call returns, and draws again when one of `tables` changes. `intent:ID` is the story of one intent.
 * @returns {{value: any, error: string | null, refresh: () => void}}
 */
export function useApi(path, ...tables) {
  const [, draw] = useState({});
  useEffect(() => {
    if (!path) return undefined;
    if (!shown.has(path)) shown.set(path, new Resource(path, tables));
    const resource = shown.get(path);
    resource.users.add(draw);
    if (resource.users.size === 1) {
      resource.refresh();
      follow();
    } else {
      draw({});
    }
    return () => {
      resource.users.delete(draw);
      // The next page may need it, too.
      setTimeout(() => {
        if (!resource.users.size && shown.get(path) === resource) shown.delete(path);
        follow();
      }, PAUSE);
    };
  }, [path]);
  const resource = shown.get(path);
  return { value: resource?.value, error: resource?.error ?? null, refresh: () => resource?.refresh() };
}

/** Like `useApi`, for readings that change without an event: also reads them every `interval` milliseconds. */
export function useReadings(path, interval, ...tables) {
  const data = useApi(path, ...tables);
  useEffect(() => {
    const timer = setInterval(() => !document.hidden && token() && shown.get(path)?.refresh(), interval);
    return () => clearInterval(timer);
  }, [path]);
  return data;
}

function changed(isMeant) {
  for (const resource of shown.values()) if (resource.tables.some(isMeant)) resource.refresh();
}

/** Reads everything on the page again. */
export const refresh = () => changed(() => true);

/** Events have these names; the others come for tables that the stream names. */
const EVENTS = { intent: "intents", contract: "contracts", library: "library" };

function handle(event, data) {
  if (event === "missed") changed(() => true);
  else if (event === "table") changed((table) => table === data.name);
  else changed((table) => table === EVENTS[event] || table === `${event}:${data.id}`);
}

/** Opens one stream of events for all tables on the page; a hidden page has none. */
function follow() {
  const all = [...shown.values()].flatMap((resource) => resource.tables);
  const names = [...new Set(all)].filter((name) => !name.includes(":") && !Object.values(EVENTS).includes(name)).sort();
  const wanted = document.hidden || !token() || !shown.size ? null : names.join(",");
  if (wanted === (stream?.tables ?? null) && (!stream || stream.token === token())) return;
  stream?.abort.abort();
  stream = wanted === null ? null : { tables: wanted, token: token(), abort: new AbortController() };
  if (stream) listen(stream);
}

async function listen(own) {
  for (let pause = PAUSE; own === stream; pause = Math.min(pause * 2, 10_000)) {
    try {
      const headers = { Authorization: `Bearer ${own.token}` };
      const response = await fetch(address(`/v1/events?tables=${own.tables}`), { headers, signal: own.abort.signal });
      if (response.ok) {
        setConnection({ lost: null });
        changed(() => true);
        pause = PAUSE;
        await read(response.body.pipeThrough(new TextDecoderStream()).getReader());
      } else if (response.status === 401) {
        await end(own.token);
      }
    } catch {
      // The daemon has stopped, or this stream is no longer wanted.
    }
    if (own !== stream) return undefined;
    setConnection({ lost: connection.lost ?? Date.now() });
    await new Promise((resolve) => setTimeout(resolve, pause));
  }
  return undefined;
}

async function read(reader) {
  let text = "";
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    const events = (text + value).split("\n\n");
    text = events.pop();
    for (const event of events) {
      const fields = Object.fromEntries(event.split("\n").map((line) => line.split(/: ?(.*)/s)));
      if (fields.event) handle(fields.event, JSON.parse(fields.data ?? "{}"));
    }
  }
}

document.addEventListener("visibilitychange", follow);
connection.listeners.add(follow);
