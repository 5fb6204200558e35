// The log-in: a second click on a link, a bookmark, a session that has run out, a restart of the node, and the log-out.

import assert from "node:assert/strict";
import { enter, inspect, open, restart, run } from "./browser.mjs";

/** Opens an address in a new tab. Its console may have the refusals that these tests cause. */
async function tab(context, address) {
  const page = await context.newPage();
  await page.goto(address);
  return page;
}

/** Waits until the list of intents shows that a page may change things, or that it may not. */
const rights = (page, disabled) => page.getByRole("button", { name: "New workload", disabled }).waitFor();
const stored = (page) => page.evaluate(() => JSON.parse(sessionStorage.getItem("tombolo-session")));

export async function sessions(node) {
  const first = await open(node);
  const context = first.context();
  const bookmark = first.url().replace(/#.*/, "#/intents");
  await first.close();

  const link = JSON.parse(run(node, "ui", "--json")).url;
  const clicks = [];
  for (const _ of ["first", "second"]) {
    clicks.push(await tab(context, link));
    await clicks.at(-1).getByRole("region", { name: "Problems" }).waitFor();
  }
  for (const page of clicks) {
    await page.goto(bookmark);
    await rights(page, false);
  }
  await Promise.all(clicks.map((page) => page.close()));

  // No other tab is open.
  const page = await tab(context, bookmark);
  await rights(page, false);

  // The node refuses this token like one that has run out.
  const old = { ...(await stored(page)), token: "run-out" };
  await page.evaluate((old) => sessionStorage.setItem("tombolo-session", JSON.stringify(old)), old);
  await page.reload();
  await rights(page, false);
  await page.close();

  await restart(node);
  const later = await tab(context, bookmark);
  await later.getByText("Read-only since the node restarted").waitFor();
  await rights(later, true);
  await inspect(later, "read-only");
  const other = await tab(context, JSON.parse(run(node, "ui", "--json")).url);
  await rights(later, false);

  const { token } = await stored(later);
  await enter(later.getByRole("button", { name: "Log out" }));
  for (const page of [later, other]) await page.getByText("You have logged out.").waitFor();
  await inspect(later, "logged-out");
  const response = await fetch(new URL("v1/status", bookmark), { headers: { Authorization: `Bearer ${token}` } });
  assert.equal(response.status, 401, "the node has ended the session");
  await (await tab(context, bookmark)).getByText("It opens this page and logs you in.").waitFor();
}
