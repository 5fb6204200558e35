// A loan: the lender sees its guest and evicts it, the borrower sees what is left, and both see the usage. A user of the lender can only look.

import assert from "node:assert/strict";
import { act, asUser, go, inspectWidths, loaded, MARKUP, open, run, start, submit } from "./browser.mjs";

const BORROWER = "miras-thinkpad-x1-carbon-2026";
const SERVER = { wasm: "example:hello", ports: [{ name: "http", port: 80 }] };

const guest = (page) => page.getByRole("region", { name: "Borrowers' workloads" }).getByRole("row", { name: /^mira shop\/web wasm@.* running/ });
const left = (page, text) => page.getByRole("list", { name: "Loans" }).getByText(text).waitFor();

async function overviews(lender, borrower) {
  await guest(lender).waitFor();
  assert.equal(await lender.locator("main h2").first().textContent(), "Borrowers");
  assert.equal(await lender.getByText("Run something").count(), 0);
  await left(lender, "0.9 cores left of 1 core");
  await inspectWidths(lender, "lender");
  await left(borrower, "0.9 cores left of 1 core");
  await left(borrower, "448Mi left of 512Mi");
  await borrower.getByRole("link", { name: "shop@ana" }).waitFor();
  const banner = borrower.getByRole("banner");
  assert.equal((await banner.textContent()).split(BORROWER).length, 2, "the header has the name once");
  assert.ok((await banner.boundingBox()).height < 60, "the header has one line");
  await inspectWidths(borrower, "borrower");
}

/** No page offers a user an action, or makes a call, that the node would refuse. */
async function user() {
  const page = await asUser("ben", "cem", () => open("ben"));
  await page.getByRole("banner").getByText("cem", { exact: true }).waitFor();
  await guest(page).waitFor();
  await page.getByRole("button", { name: "Run the example" }).click();
  await page.getByRole("heading", { name: "hello running" }).waitFor();
  await page.getByRole("button", { name: "Restart" }).waitFor();
  const buttons = { overview: [], intents: ["New workload"], machines: [], pool: [], market: ["Search all nodes"], partners: [], usage: [], library: ["Copy"], domain: [], node: [] };
  for (const [name, expected] of Object.entries(buttons)) {
    await go(page, name);
    await page.locator(`nav [aria-current][href="#/${name}"]`).waitFor();
    await loaded(page);
    // The overview shows its earlier data at first, which had no intent.
    if (name === "overview") await page.getByRole("heading", { name: "Running", exact: true }).waitFor();
    assert.deepEqual(await page.getByRole("main").getByRole("button").allTextContents(), expected, name);
    if (name === "overview") await inspectWidths(page, "user");
  }
  await go(page, "intents");
  await page.getByRole("link", { name: "hello", exact: true }).click();
  await act(page, "Delete");
  await page.getByRole("row", { name: /^hello deleted/ }).waitFor();
  await page.close();
}

async function evict(lender, borrower) {
  await act(lender, "Evict", { Reason: MARKUP });
  await lender.getByText("Nobody else is using this machine.").waitFor();
  await lender.getByRole("region", { name: "Evicted workloads" }).getByText(MARKUP).waitFor();
  await borrower.getByRole("region", { name: "Problems" }).getByText(MARKUP).first().waitFor();
  await left(borrower, "1 core left of 1 core");
  await inspectWidths(lender, "evicted");
  await act(lender, "Allow again");
  await lender.getByRole("heading", { name: "Evicted" }).waitFor({ state: "detached" });
}

async function pause(lender, borrower) {
  await act(lender, "Pause lending", { Duration: "3h" });
  for (const page of [lender, borrower]) {
    await left(page, /^The loan resumes on .*\d:\d\d/);
    assert.doesNotMatch(await page.getByRole("list", { name: "Loans" }).textContent(), /left/, "a paused loan has nothing left to use");
    await left(page, /of 1 core allocated$/);
  }
  await inspectWidths(lender, "lender-paused");
  await inspectWidths(borrower, "borrower-paused");
  await act(lender, "Resume lending");
  await left(lender, /left of 1 core$/);
}

async function usage(lender, borrower) {
  await go(lender, "usage");
  await lender.getByRole("row", { name: /^lent mira/ }).waitFor();
  await lender.getByRole("figure", { name: /\blent:/ }).waitFor();
  await inspectWidths(lender, "usage");
  await go(borrower, "usage");
  await borrower.getByLabel("Period").selectOption("month");
  await borrower.getByRole("img", { name: /^Highest value: .*\(\d{4}-\d\d\)$/ }).waitFor();
  await borrower.getByRole("row", { name: /^borrowed ben ana/ }).waitFor();
}

async function names(lender, borrower) {
  await go(lender, "partners");
  await lender.getByRole("row", { name: /^mira .* yes nothing shared/ }).waitFor();
  await lender.getByRole("cell", { name: "Loan of ben" }).waitFor();
  await go(borrower, "partners");
  await borrower.getByRole("row", { name: /^ben .* nothing shared yes/ }).waitFor();
  await go(borrower, "intents");
  await borrower.getByRole("row", { name: /^shop ana/ }).waitFor();
}

/** `offer` is the lender's, as in its settings. */
export async function loans(offer) {
  const create = (name, settings) => start(name, settings, "--domain", name, "--role", "supernode", "--no-offer");
  await Promise.all([create("ben", offer), create(BORROWER, "")]);
  run(BORROWER, "join", JSON.parse(run("ben", "lend", "--to", "mira", "--cpu", "1", "--memory", "512Mi", "--json")).token);
  const lender = await open("ben");
  const borrower = await open(BORROWER);
  await asUser(BORROWER, "ana", () => submit(BORROWER, "shop", SERVER));
  for (const step of [overviews, user, evict, pause, usage, names]) await step(lender, borrower);
  await Promise.all([lender.close(), borrower.close()]);
}
