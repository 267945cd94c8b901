import { expect, type Page, test as base } from "@playwright/test";
import axe from "axe-core";

/** Fails after any error of a script, breach of the content security policy, pop-up, or request to another machine. */
export const test = base.extend({
  page: async ({ page }, provide) => {
    const faults: string[] = [];
    page.on("pageerror", (error) => faults.push(error.message));
    page.on("dialog", (popUp) => faults.push(popUp.message()));
    page.on("console", (line) => /Content Security Policy|Trusted/.test(line.text()) && faults.push(line.text()));
    page.on("request", (request) => /^https?:\/\/127\./.test(request.url()) || faults.push(request.url()));
    await provide(page);
    expect(faults).toEqual([]);
  },
});

export const button = (scope: Pick<Page, "getByRole">, name: string) => scope.getByRole("button", { name, exact: true });
export const rows = (page: Page, table: string) => page.getByRole("table", { name: table, exact: true }).locator("tbody tr");
export const row = (page: Page, table: string, hasText: string | RegExp) => rows(page, table).filter({ hasText });
export const dialog = (page: Page) => page.getByRole("dialog").last();
export const asScript = { "X-Requested-With": "test" };

export async function fill(scope: Pick<Page, "getByLabel">, fields: Record<string, string>) {
  for (const [label, value] of Object.entries(fields)) await scope.getByLabel(label, { exact: true }).fill(value);
}

/** Fills in the open dialog, and waits until its change has succeeded. */
export async function submit(page: Page, verb: string, fields: Record<string, string> = {}) {
  await fill(dialog(page), fields);
  await button(dialog(page), verb).click();
  await expect(page.locator("dialog form")).toHaveText([]);
}

/** The same for a change that must ask for a name. */
export async function confirm(page: Page, verb: string, name: string) {
  await expect(button(dialog(page), verb)).toBeDisabled();
  await submit(page, verb, { [`Type ${name} to confirm`]: name });
}

/** Checks accessibility light and wide, then dark on a phone. With SCREENSHOTS=DIR it also saves all four views. */
export async function inspect(page: Page, name: string) {
  await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
  await page.evaluate(axe.source);
  const folder = process.env.SCREENSHOTS;
  for (const [colorScheme, width] of (
    [
      ["light", 390],
      ["dark", 1360],
      ["dark", 390],
      ["light", 1360],
    ] as const
  ).slice(folder ? 0 : 2)) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 860 });
    const { violations } = await page.evaluate<axe.AxeResults>("axe.run({ resultTypes: ['violations'] })");
    expect.soft(violations.map((fault) => `${name}: ${fault.id} ${fault.nodes[0]?.html} ${fault.nodes[0]?.failureSummary}`)).toEqual([]);
    expect.soft(await page.evaluate("document.documentElement.scrollWidth"), name).toBeLessThanOrEqual(width);
    if (folder) await page.screenshot({ path: `${folder}/${name}-${colorScheme}-${width}.png` });
  }
}
