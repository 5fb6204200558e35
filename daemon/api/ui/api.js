// The API of the node: the session, calls, and tables that stay up to date.
//
// No cookies: browsers send those of 127.0.0.1 to all of its ports, where the pages of other organisations may be.

import { useEffect, useState } from "./vendor/preact.js";

const KEY = "tombolo-session";
/** The last token that the daemon has refused; other tabs may have it still. */
const ENDED = "tombolo-ended";
/** Tables change at most this often, in milliseconds. */
const PAUSE = 1000;

let session = JSON.parse(sessionStorage.getItem(KEY) ?? "null");
/** Other tabs of this page. */
const tabs = new BroadcastChannel(KEY);
tabs.onmessage = ({ data }) => {
  if (data === "who?" && session) tabs.postMessage(session);
  else if (data?.token && !session && connection.hasEnded && data.token !== sessionStorage.getItem(ENDED)) resume(data);
};

/** Since when the daemon doesn't answer, if so, and whether it has ended the session. */
export const connection = { lost: null, hasEnded: false, listeners: new Set() };
const SCOPES = ["read", "operate", "admin"];

function remember(value) {
  session = value;
  if (value) sessionStorage.setItem(KEY, JSON.stringify(value));
  else sessionStorage.removeItem(KEY);
}

/** Logs in with the link that has opened this page, or like another tab. Returns why that failed, if it did. */
export async function logIn() {
  const link = new URLSearchParams(location.hash.slice(1));
  const [code, token] = [link.get("login"), link.get("token")];
  if (code || token) history.replaceState(null, "", location.pathname + location.search + "#/overview");
  if (token) remember({ token, scope: link.get("scope") ?? "read", isScreen: true });
  if (code) {
    remember(null);
    try {
      remember(await call("POST", "/v1/sessions/exchange", { code }));
      tabs.postMessage(session);
    } catch (error) {
      return error.message;
    }
  }
  if (!session) {
    const answer = new Promise((resolve) => {
      const listen = ({ data }) => data?.token && data.token !== sessionStorage.getItem(ENDED) && resolve(data);
      tabs.addEventListener("message", listen);
      setTimeout(resolve, 300);
    });
    tabs.postMessage("who?");
    const other = await answer;
    if (other) remember(other);
  }
  if (session) return null;
  return sessionStorage.getItem(ENDED) ? "This session has ended." : "";
}

/** Ends the session, which the daemon no longer accepts. The page stays, since the user may have written something. */
function end() {
  if (session) sessionStorage.setItem(ENDED, session.token);
  remember(null);
  setConnection({ hasEnded: true });
  follow();
}

/** Goes on with the session of another tab. */
function resume(other) {
  remember(other);
  setConnection({ hasEnded: false });
  refresh();
  follow();
}

/** A link that somebody puts into the address of an open page logs in again. */
addEventListener("hashchange", () => {
  if (/^#(login|token)=/.test(location.hash)) location.reload();
});

/** Whether the session has these rights. */
export const may = (scope) => SCOPES.indexOf(session?.scope) >= SCOPES.indexOf(scope);
/** Whether this page is on a screen that only shows. */
export const isScreen = () => Boolean(session?.isScreen);

/** Control characters, and those that change the direction of the text after them. */
const HARMFUL = /[\0-\x08\v\f\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;
/** Finds JSON that may have any of them: to look at each value takes longer than to parse it. */
const SUSPECT = /[\x7f-\x9f\u202a-\u202e\u2066-\u2069]|\\(?:u00|b|f)/;
const escaped = (character) => `\\u{${character.codePointAt(0).toString(16)}}`;
const readable = (key, value) => (typeof value === "string" ? value.replace(HARMFUL, escaped) : value);

/** The address of a path of the API: a proxy may have this page in a folder. */
const address = (path) => path.slice(1);

/** Calls the API, and returns its response. */
export async function call(method, path, body, signal) {
  const isText = typeof body === "string";
  const headers = session ? { Authorization: `Bearer ${session.token}` } : {};
  if (body !== undefined) headers["Content-Type"] = isText ? "application/yaml" : "application/json";
  const response = await fetch(address(path), {
    method,
    headers,
    signal,
    body: isText ? body : JSON.stringify(body),
  }).catch((error) => {
    throw error instanceof TypeError ? new Error("The node doesn't answer. Is its daemon running?") : error;
  });
  const text = await response.text();
  const value =
    text.startsWith("{") || text.startsWith("[") ? JSON.parse(text, SUSPECT.test(text) ? readable : undefined) : text;
  if (response.ok) return value;
  if (response.status === 401 && session) end();
  throw new Error(value.detail ?? (text || response.statusText));
}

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
  const wanted = document.hidden || !session || !shown.size ? null : names.join(",");
  if (wanted === (stream?.tables ?? null)) return;
  stream?.abort.abort();
  stream = wanted === null ? null : { tables: wanted, abort: new AbortController() };
  if (stream) listen(stream);
}

async function listen(own) {
  for (let pause = PAUSE; own === stream; pause = Math.min(pause * 2, 10_000)) {
    try {
      const headers = { Authorization: `Bearer ${session.token}` };
      const response = await fetch(address(`/v1/events?tables=${own.tables}`), { headers, signal: own.abort.signal });
      if (response.ok) {
        setConnection({ lost: null });
        changed(() => true);
        pause = PAUSE;
        await read(response.body.pipeThrough(new TextDecoderStream()).getReader());
      } else if (response.status === 401) {
        return end();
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

function setConnection(state) {
  if (Object.entries(state).every(([name, value]) => connection[name] === value)) return;
  Object.assign(connection, state);
  connection.listeners.forEach((draw) => draw({}));
}

document.addEventListener("visibilitychange", follow);
