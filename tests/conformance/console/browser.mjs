// Headless Chromium, and the checks that hold for every page.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import axe from "axe-core";
import { chromium } from "playwright-core";

const RULES = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"];
const [DESK, PHONE] = [{ width: 1280, height: 800 }, { width: 390, height: 800 }];
const TABS_MAX = 400;

export function launch() {
  const onPath = process.env.PATH.split(delimiter).map((folder) => join(folder, "chromium"));
  const executablePath = process.env.CHROMIUM ?? onPath.find(existsSync);
  assert.ok(executablePath, "install chromium, or name the program in CHROMIUM");
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

// A user's window. It notes each message of the browser's console, and each request to another site.
export async function open(browser, baseURL) {
  const context = await browser.newContext({ baseURL, viewport: DESK, timezoneId: "Europe/Vienna" });
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  page.complaints = [];
  page.on("console", (message) => page.complaints.push(`${page.url()}: ${message.text()}`));
  page.on("pageerror", (error) => page.complaints.push(`${page.url()}: ${error}`));
  page.on("dialog", (dialog) => page.complaints.push(`${page.url()}: a dialog, ${dialog.message()}`));
  page.on("request", (request) => request.url().startsWith(baseURL) || page.complaints.push(request.url()));
  return page;
}

// Checks the page that is shown, in both themes and at the width of a phone. OTTLA_SCREENSHOTS names a folder for pictures.
export async function check(page, name) {
  await page.waitForFunction(() => document.readyState === "complete" && !document.querySelector("[data-late]"));
  await page.evaluate(axe.source);
  const faults = [];
  for (const [look, colorScheme, size, rules] of [
    ["light", "light", DESK, { type: "tag", values: RULES }],
    // The other looks have the same markup.
    ["dark", "dark", DESK, ["color-contrast", "link-in-text-block"]],
    ["phone", "light", PHONE, ["target-size", "scrollable-region-focusable"]],
  ]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    const violations = await page.evaluate(
      async (runOnly) => (await window.axe.run({ runOnly, preload: false, resultTypes: ["violations"] })).violations,
      rules,
    );
    faults.push(...violations.map(({ id, nodes }) => `${look}: ${id} at ${nodes[0].html}`));
    if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) faults.push(`${look}: too wide`);
    const pictures = process.env.OTTLA_SCREENSHOTS;
    if (pictures) await page.screenshot({ path: join(pictures, `${name}-${look}.png`), caret: "initial" });
  }
  await page.setViewportSize(DESK);
  assert.equal(await page.locator("h1").count(), 1);
  assert.deepEqual([...faults, ...page.complaints.splice(0)], [], name);
}

// Presses Tab until a control has the focus. It is looked up again when its part of the page has refreshed itself.
export async function tabTo(page, control) {
  let element = await control.elementHandle();
  for (let tabs = 0; ; tabs++) {
    const [isShown, hasFocus] = await element.evaluate((wanted) => [wanted.isConnected, wanted === document.activeElement]);
    if (hasFocus) return;
    assert.ok(tabs < TABS_MAX, `Tab does not reach ${control}`);
    if (isShown) await page.keyboard.press("Tab");
    else element = await control.elementHandle();
  }
}

// Types into a field in place of its text, by keys alone.
export async function type(page, field, text) {
  await tabTo(page, field);
  await page.keyboard.press("Control+A");
  await page.keyboard.insertText(text);
}

// Presses a key on a control, or wherever the focus is, and waits for the page to which that leads.
export async function go(page, control, key = "Enter") {
  if (control) await tabTo(page, control);
  await Promise.all([page.waitForEvent("load"), page.keyboard.press(key)]);
}
