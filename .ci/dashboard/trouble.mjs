// A node with trouble: its operator offers capacity, finds the most urgent problem, and scales, restarts, stops, starts and deletes intents, with the
// mouse and with the keyboard alone. A screen on the wall shows the same problems.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { act, enter, go, inspect, inspectWidths, loaded, open, run, submit, until } from "./browser.mjs";

/** A program that ends with code 1, because its input is missing. */
const CRASH = { wasm: fileURLToPath(new URL("../../examples/batch.wasm", import.meta.url)), env: { INPUT: "missing.csv" } };
const SERVER = { wasm: "example:hello", ports: [{ name: "http", port: 80 }] };

const button = (page, name) => page.getByRole("button", { name, exact: true }).last();
const link = (page, name) => page.getByRole("link", { name, exact: true });
const problems = (page) => page.getByRole("region", { name: "Problems" });
const intent = (node, name) => JSON.parse(run(node, "intents", "--json")).find((it) => it.name === name);

async function offer(page, node) {
  await link(page, "Market").click();
  const dialog = await act(page, "Offer capacity", { Cores: "0.5", "Memory in GiB": "0.5", "Price per hour": "0.04" });
  await dialog.waitFor({ state: "detached" });
  const [{ characteristics, price }] = JSON.parse(run(node, "flavours", "--json"));
  assert.deepEqual([characteristics.cpu, characteristics.memory, price.amount], ["500m", "512Mi", "0.04"]);
}

/** Waits until the problems are in the order of their urgency, each with its state and its reason. */
async function ranking(page) {
  const rows = [/^billing.*restarting.*code 1.*\d restart/, /^render.*waiting for capacity.*64/, /^clash.*another program is using port/, /^import.*failed.*code 1/];
  for (const [at, hasText] of rows.entries()) await problems(page).getByRole("listitem").nth(at).filter({ hasText }).waitFor();
  await page.getByRole("heading", { name: "3 of 4 workloads aren't running" }).waitFor();
}

async function overview(page, node) {
  // The order of submission is neither that of urgency nor its reverse.
  submit(node, "billing", CRASH);
  submit(node, "shop", SERVER);
  submit(node, "clash", { ...SERVER, ports: [{ name: "http", port: 80, local: Number(new URL(page.url()).port) }] });
  submit(node, "import", { ...CRASH, restart: "never" });
  submit(node, "render", { ...SERVER, resources: { cpu: "64", memory: "64Mi" } });
  await link(page, "Overview").click();
  await ranking(page);
  await link(page, "web").waitFor();
  await page.getByRole("list", { name: "Capacity of this node" }).getByText("reserved out of 0.5 cores").waitFor();
  assert.deepEqual((await page.locator("main h2").allTextContents()).slice(0, 2), ["Running", "3 of 4 workloads aren't running"]);
  for (const [width, colorScheme] of [[390, "light"], [1200, "dark"]]) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    await inspect(page, `trouble-${width}-${colorScheme}`);
  }
}

/** From the overview to the cause of a crash, and on to another intent, which gets a second replica. */
async function keyboard(page) {
  await enter(link(page, "billing"));
  await page.getByRole("region", { name: "Events" }).getByText("exited with code 1").first().waitFor();
  await page.getByRole("region", { name: "Log" }).getByText("missing.csv").first().waitFor();
  await inspect(page, "crash");
  await enter(button(page, "Delete"));
  await page.locator("dialog button:focus", { hasText: "Cancel" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await enter(link(page, "All workloads"));
  await enter(link(page, "shop"));
  await enter(button(page, "Scale"));
  await page.locator("dialog input:focus").waitFor();
  await page.keyboard.press("ArrowUp");
  await inspect(page, "scale");
  await page.keyboard.press("Enter");
  await page.getByRole("row", { name: /^web-2 running/ }).waitFor();
  assert.equal(await page.getByRole("link", { name: "shop.localhost" }).count(), 1, "both replicas have one address");
}

async function mouse(page, node) {
  await page.getByRole("figure", { name: /^Memory .* in use, 128Mi reserved/ }).waitFor();
  await page.getByRole("figure", { name: /^CPU/ }).waitFor();
  await inspect(page, "replicas");
  await act(page, "Scale", { "Replicas of web": "1" });
  await until(() => intent(node, "shop").workloads.length === 1);
  await page.getByRole("heading", { name: "shop running" }).waitFor();
  const [response] = await Promise.all([page.waitForResponse("**/restart"), act(page, "Restart")]);
  assert.ok(response.ok(), "the node restarts the intent");
  await act(page, "Stop");
  await page.getByRole("heading", { name: "shop stopped" }).waitFor();
  await inspectWidths(page, "stopped");
  await act(page, "Start");
  await page.getByRole("heading", { name: "shop running" }).waitFor();
  await link(page, "This node").click();
  await page.getByRole("figure", { name: "CPU 0.5 cores on offer" }).waitFor();
  await link(page, "Help").click();
  await page.getByText("No known machine has the capacity").waitFor();
}

async function screen(node) {
  const page = await open(node, { width: 1920, colorScheme: "dark", isScreen: true });
  await ranking(page);
  await loaded(page);
  assert.equal(await page.locator("a, button").count(), 0, "a screen has nothing to click");
  assert.match(await page.getByRole("banner").locator("time").textContent(), /\d:\d\d/);
  const size = await problems(page).locator("li p").first().evaluate((reason) => parseFloat(getComputedStyle(reason).fontSize));
  assert.ok(size >= 28, "reasons are readable from afar");
  await inspect(page, "screen");
  await page.close();
}

async function calm(page) {
  for (const name of ["import", "billing", "render", "clash"]) {
    await go(page, "overview");
    await problems(page).getByRole("link", { name }).click();
    await act(page, "Delete");
    await page.getByRole("row", { name: `${name} deleted` }).waitFor();
  }
  await go(page, "overview");
  await page.getByRole("heading", { name: "Everything is running" }).waitFor();
}

/** `node` offers nothing yet. */
export async function trouble(node) {
  const page = await open(node);
  await offer(page, node);
  await overview(page, node);
  await screen(node);
  await keyboard(page);
  await mouse(page, node);
  await calm(page);
  await page.close();
}
