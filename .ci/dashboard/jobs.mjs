// A job of 100,000 tasks, of which every tenth fails: its user finds the failures, reads their output, and stops and retries it.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { act, enter, go, inspectWidths, MARKUP, open, submit } from "./browser.mjs";

const SWEEP = {
  wasm: fileURLToPath(new URL("task.wasm", import.meta.url)),
  args: [`${MARKUP} number {#}`],
  restart: "never",
  tasks: { count: 100_000, atOnce: 1, retries: 0, maxFailures: 100_000 },
};

const rows = (page) => page.getByRole("region", { name: "Tasks" }).locator("tbody tr");
const row = (page, at, hasText) => rows(page).nth(at).filter({ hasText }).waitFor();
const output = (page, task) => page.getByRole("region", { name: "Standard output" }).getByText(`${MARKUP} number ${task}`, { exact: true }).waitFor();

async function jump(page, name, number) {
  await page.getByRole("spinbutton", { name }).fill(String(number));
  await page.keyboard.press("Enter");
}

async function stop(page) {
  await act(page, "Stop");
  await page.getByRole("heading", { name: "sweep failed" }).waitFor();
  await page.getByText("it was stopped by the user").first().waitFor();
}

async function failuresFirst(page) {
  await page.getByRole("heading", { name: /^[\d,]+ tasks? failed$/ }).waitFor();
  await inspectWidths(page, "job-overview");
  await page.getByRole("region", { name: "Problems" }).getByRole("link", { name: "sweep" }).click();
  await output(page, 7);
  await page.getByRole("button", { name: "Next page" }).click();
  await row(page, 0, /^107failed.*code 1/);
  await stop(page);
  const bar = page.getByRole("progressbar");
  assert.equal(await bar.getAttribute("aria-valuemax"), "100000");
  assert.ok(Number(await bar.getAttribute("aria-valuenow")) >= 107);
  await enter(page.getByRole("button", { name: "Output of task 107", exact: true }));
  await output(page, 107);
  await inspectWidths(page, "job");
}

async function anyTask(page) {
  await jump(page, "Task", 2);
  await output(page, 2);
  await jump(page, "Page", 99_999);
  await row(page, 9, /^100000unfinished/);
  assert.equal(await rows(page).count(), 10);
  await rows(page).last().getByRole("button").click();
  await page.getByText("This task hasn't run yet.").waitFor();
}

/** The values of a sweep can be whole paragraphs, such as prompts. This job has none, so they are added to the responses. */
async function longValues(page) {
  const value = "a long prompt ".repeat(70);
  const list = (url) => url.pathname.endsWith("/tasks");
  await page.route(list, async (route) => {
    const json = await (await route.fetch()).json();
    for (const { result } of json.tasks) if (result) result.value = value;
    await route.fulfill({ json });
  });
  await jump(page, "Page", 1);
  await row(page, 0, /^7a long prompt/);
  assert.ok((await rows(page).first().boundingBox()).height < 120, "a long value is shortened");
  assert.equal(await rows(page).first().getByTitle(value).count(), 1);
  await inspectWidths(page, "job-long-values");
  await page.unrouteAll({ behavior: "wait" });
}

async function retry(page) {
  await act(page, "Retry", { "Memory per task": "32Mi" });
  await row(page, 0, /^7failed.*attempt 2/);
  await stop(page);
}

/** `node` has an offer, and no intent with a problem. */
export async function jobs(node) {
  const page = await open(node);
  let largest = 0;
  page.on("response", (response) => {
    if (response.url().includes("/v1/")) largest = Math.max(largest, response.headers()["content-length"] ?? 0);
  });
  submit(node, "sweep", SWEEP);
  await failuresFirst(page);
  await anyTask(page);
  await longValues(page);
  await retry(page);
  await go(page, "intents");
  await page.getByRole("row", { name: /^sweep .* of 100,000 tasks succeeded/ }).waitFor();
  assert.ok(largest > 0 && largest < 100_000, `responses don't grow with the job, but one has ${largest} bytes`);
  await page.close();
}
