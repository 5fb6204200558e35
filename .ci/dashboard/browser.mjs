// A browser, and nodes of the program that it looks at. Everything ends with this process.

import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { chromium } from "playwright-core";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const folder = mkdtempSync(join(tmpdir(), "tombolo-dashboard-"));
const daemons = [];
const paths = process.env.PATH.split(":").flatMap((path) => ["chromium", "google-chrome", "chrome"].map((name) => join(path, name)));
export const program = process.argv[2];
/** Everything that must not happen. */
export const problems = [];

/** Runs a command of a node, and returns its output. */
export const run = (node, ...args) =>
  execFileSync(program, ["--data-dir", join(folder, node), ...args], { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] }).trim();

/** Creates a node with these arguments of `init`, and starts it. */
export async function start(node, settings, ...args) {
  run(node, "init", ...args);
  const config = join(folder, node, "config.toml");
  writeFileSync(config, `name = "${node}"\n${readFileSync(config, "utf8")}\n${settings}`);
  daemons.push(spawn(program, ["--data-dir", join(folder, node), "run", "--listen", "/ip4/127.0.0.1/udp/0/quic-v1"], { stdio: "ignore" }));
  await until(() => existsSync(join(folder, node, "api.address")));
}

/** Waits until something is so. */
export async function until(isSo) {
  const end = Date.now() + 30_000;
  while (!isSo()) {
    if (Date.now() > end) throw new Error(`not within 30 s: ${isSo}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

const quiet = ["--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"];
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? paths.find(existsSync), args: quiet });

/** Opens the dashboard of a node by a link of `tombolo ui`. */
export async function open(node, { width = 1200, colorScheme = "light", prepare } = {}) {
  const context = await browser.newContext({ viewport: { width, height: 800 }, colorScheme });
  // The files as they are now: a change needs no build.
  if (process.env.UI) await context.route("**/ui/**", (route) => route.fulfill({ path: join(process.env.UI, new URL(route.request().url()).pathname.slice(4)) }));
  const page = await context.newPage();
  const link = JSON.parse(run(node, "ui", "--json")).url;
  // The next request for a log may be on its way while the intent is deleted.
  const isLate = (url, status) => url.includes("/logs?") && /\b404\b/.test(status);
  page.on("console", (message) => {
    if (!isLate(message.location().url, message.text())) problems.push(`${node}: the console has "${message.text()}" of ${message.location().url}`);
  });
  page.on("response", async (response) => {
    if (response.status() >= 400 && !isLate(response.url(), response.status())) problems.push(`${node}: ${response.status()} ${await response.text().catch(String)}`);
  });
  page.on("pageerror", (error) => problems.push(`${node}: ${error.stack}`));
  page.on("request", (request) => {
    if (new URL(request.url()).host !== new URL(link).host) problems.push(`${node}: a request to ${request.url()}`);
  });
  await prepare?.(page);
  await page.goto(link);
  await page.getByRole("navigation").waitFor();
  return page;
}

/** Goes to a page of the dashboard. */
export const go = (page, to) => page.goto(page.url().replace(/#.*/, `#/${to}`));

/** Looks for barriers, and for parts that don't fit. */
export async function inspect(page, name) {
  // The policy of the page allows no foreign script, so this one comes through the debugger.
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => window.axe.run(document, { resultTypes: ["violations"] }));
  problems.push(...violations.map((it) => `${name}: axe finds ${it.id} at ${it.nodes[0].target}: ${it.nodes[0].any[0]?.message ?? it.help}`));
  if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) problems.push(`${name}: it is too wide`);
  if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}.png`), fullPage: true });
}

/** Presses a button, checks the command that its dialog shows, fills the dialog in, and confirms it. */
export async function act(page, button, values = {}) {
  await page.getByRole("button", { name: button, exact: true }).first().click();
  const dialog = page.getByRole("dialog");
  for (const [label, value] of Object.entries(values)) {
    const field = dialog.getByLabel(label);
    if (await field.evaluate((element) => element.tagName === "SELECT")) await field.selectOption({ label: value });
    else await field.fill(value);
  }
  const command = await dialog.locator("details code").textContent();
  // `--help` at the end: the program still refuses unknown arguments before it.
  execFileSync("sh", ["-ec", `tombolo() { "$0" "$@" --help; }\n${command}`, program], { stdio: ["ignore", "ignore", "pipe"] });
  await dialog.locator("footer button").last().click();
  return dialog;
}

/** Ends everything, and fails if there was a problem. */
export async function end() {
  await browser.close();
  daemons.forEach((daemon) => daemon.kill());
  await Promise.all(daemons.map((daemon) => daemon.exitCode ?? new Promise((resolve) => daemon.on("exit", resolve))));
  rmSync(folder, { recursive: true });
  if (problems.length) {
    console.error(problems.join("\n"));
    process.exitCode = 1;
  }
}
