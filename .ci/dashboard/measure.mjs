// Measures the overview with 1,000 nodes and 200 intents: the first drawing, and an update. The data is invented; the page is the real one.
//
// Usage: node measure.mjs PROGRAM

import { end, go, open, start } from "./browser.mjs";

const ROUNDS = 10;
const names = Array.from({ length: 1000 }, (_, number) => `node-${number + 1}`);
const id = (number) => number.toString(16).padStart(32, "0");
const map = (seed) => ({
  nodes: names.map((name, number) => ({
    node: `12D3KooW${id(number)}`, name, role: number < 3 ? "supernode" : "node", connected: (number + seed) % 97 > 0, lastHeardAt: Date.now(),
    offeredMillicores: 16_000, freeMillicores: ((number * 7 + seed) % 17) * 1000,
  })),
  domains: ["beta", "gamma", "delta"].map((name) => ({ name, state: "Active", offers: 9, borrowed: 3, lent: 1 })),
});
const intents = Array.from({ length: 200 }, (_, number) => ({ id: id(number), name: `intent-${number}`, phase: "Running", state: "running", workloads: [], addresses: [], phasesMs: {}, story: 1 }));
const median = (values) => Math.round(values.sort((one, two) => one - two)[values.length >> 1]);

let seed = 0;
await start("alpha", "", "--domain", "alpha", "--role", "supernode", "--no-offer");
const page = await open("alpha", {
  prepare: async (page) => {
    await page.route("**/v1/map", (route) => route.fulfill({ json: map(seed) }));
    await page.route("**/v1/intents", (route) => route.fulfill({ json: intents }));
    // The page then reads everything again.
    await page.route("**/v1/events*", (route) => route.fulfill({ body: "event: missed\ndata: {}\n\n" }));
  },
});
/** Returns the milliseconds from the response with the map until the page has its new layout. */
const drawing = (address) => page.evaluate(async (address) => {
  const parse = JSON.parse;
  let start;
  JSON.parse = (json, ...rest) => {
    if (json.includes("offeredMillicores")) start = performance.now();
    return parse(json, ...rest);
  };
  const drawn = new Promise((resolve) => {
    new MutationObserver((_, observer) => {
      if (start === undefined || document.querySelectorAll(".nodes i").length < 1000) return;
      observer.disconnect();
      // Asking for a height makes the browser calculate the layout.
      void document.body.offsetHeight;
      resolve(performance.now() - start);
    }).observe(document.body, { subtree: true, childList: true, attributeFilter: ["class"] });
  });
  if (address) location.hash = address;
  const time = await drawn;
  JSON.parse = parse;
  return time;
}, address);
const first = [];
for (let round = 0; round < ROUNDS; round++) {
  await go(page, "library");
  await page.waitForTimeout(1500);
  seed = round;
  first.push(await drawing("#/overview"));
}
const update = [];
for (let round = 0; round < ROUNDS; round++) {
  seed = 100 + round;
  update.push(await drawing(null));
}
console.log(JSON.stringify({ nodes: 1000, intents: 200, firstMs: median(first), updateMs: median(update) }));
await end();
