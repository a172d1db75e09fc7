// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Locator, Page } from "playwright-core";
import { parse } from "../../../lib/cli/parse/parse.ts";
import { must } from "../../../scripts/command.ts";
import type { Browser } from "./browser.ts";
import { CATALOGUE } from "../../support/cli_catalogue.ts";

/** Values by their fields' exact labels. A choice takes an option's value or text, and a file its path. */
type Entries = Readonly<Record<string, string | boolean>>;

/** Does an administrator's jobs through the web UI's lists and forms. */
export class PageJobs {
  constructor(readonly t: Deno.TestContext, readonly browser: Browser, readonly page: Page) {}

  /** An independent step that starts at a path. VIRTX_JOBS selects steps by a pattern. */
  async job(name: string, path: string, work: () => Promise<void>): Promise<void> {
    const ignore = !new RegExp(Deno.env.get("VIRTX_JOBS") ?? "").test(name);
    const fn = async (): Promise<void> => {
      await this.page.goto(path);
      await work().catch(async (cause) => {
        const shown = await this.page.locator("body").innerText();
        const failed = this.browser.failedRequests.splice(0).slice(-5).map((one) =>
          `\nFailed request: ${one}`
        );
        throw new Error(`The page shows:\n${shown}${failed.join("")}`, { cause });
      });
      this.browser.assertBlameless();
    };
    await this.t.step({ name, ignore, fn });
  }

  /** Presses a button. That of a row is named with its row: "Delete nightly". It may be in a list's menu. */
  async press(name: string | RegExp): Promise<void> {
    const shown = this.page.getByRole("button", { name, exact: true });
    const inMenu = this.page.locator(".menu.of-list").getByRole("button", {
      name,
      exact: true,
      includeHidden: true,
    });
    await shown.or(inMenu).first().waitFor({ state: "attached" });
    if (await shown.count() === 0) await inMenu.locator("xpath=../preceding-sibling::button").click();
    await shown.click();
  }

  /** Fills in the open dialog, or another part of the page. */
  async fill(entries: Entries, dialog: Locator = this.page.getByRole("dialog")): Promise<void> {
    for (const [label, value] of Object.entries(entries)) {
      const field = dialog.getByLabel(label, { exact: true });
      const type = await field.evaluate((element) => String(Object(element).type));
      if (!await field.isVisible()) await dialog.getByText("More options").click();
      if (typeof value === "boolean") await field.setChecked(value);
      else if (type === "select-one") await field.selectOption(value);
      else if (type === "file") await field.setInputFiles(value);
      else if (await field.and(this.page.locator(".chips input")).count() > 0) {
        await this.#replaceChips(field, value);
      } else await field.fill(value);
    }
  }

  /** Replaces the rows of a list in the open dialog. @param noun as in "Add inbound rule" */
  async rows(noun: string, rows: readonly Entries[]): Promise<void> {
    const dialog = this.page.getByRole("dialog");
    const groups = dialog.getByRole("group", { name: new RegExp(`^${noun} \\d+$`, "i") });
    const add = dialog.getByRole("button", { name: `Add ${noun}`, exact: true });
    await add.waitFor();
    while (await groups.count() > 0) await this.press(`Remove ${noun} 1`);
    for (const [at, entries] of rows.entries()) {
      await add.click();
      await this.fill(entries, groups.nth(at));
    }
  }

  async #replaceChips(input: Locator, lines: string): Promise<void> {
    const removers = input.locator("..").getByRole("button");
    while (await removers.count() > 0) await removers.first().click();
    for (const line of lines.split("\n").filter(Boolean)) {
      await input.fill(line);
      await input.press("Enter");
    }
  }

  /** Waits until the lists and dry runs have answered. */
  async settled(): Promise<void> {
    await this.page.locator("h1").waitFor();
    await this.page.locator("[aria-busy=true]").first().waitFor({ state: "detached" });
  }

  async look(name: string): Promise<void> {
    await this.settled();
    await this.browser.inspect(this.page, name);
  }

  /** The dialog's command as a shell splits it. The client's parser has to accept it. */
  async command(): Promise<readonly string[]> {
    const text = await this.page.locator("dialog .command code").last().textContent();
    const words = (await must(["bash", "-c", `virtx() { printf '%s\\0' "$@"; }; ${text}`])).split("\0");
    words.pop();
    const request = parse(words, CATALOGUE);
    assert.equal(request.kind, "run", `${text}: ${Object(request).message}`);
    return words;
  }

  /**
   * Fills in and submits the open form, waits for its success, and returns its command.
   * @param look inspects the filled form under this name
   */
  async submit(entries: Entries = {}, look?: string): Promise<readonly string[]> {
    await this.fill(entries);
    const words = await this.command();
    if (look) await this.look(look);
    await this.#send();
    assert.deepEqual(await this.page.locator("dialog.change").allInnerTexts(), []);
    return words;
  }

  /** Opens a form by its button, and submits it. */
  async does(button: string | RegExp, entries?: Entries, look?: string): Promise<readonly string[]> {
    await this.press(button);
    return await this.submit(entries, look);
  }

  /** Submits the open form, which has to fail for this reason. */
  async isRefused(why: RegExp): Promise<void> {
    await this.#send();
    assert.match(`${await this.page.locator("dialog :is(.note.bad, .problem)").allInnerTexts()}`, why);
  }

  async #send(): Promise<void> {
    await this.page.locator("dialog [type=submit]").click();
    await this.page.locator("dialog footer .activity").waitFor({ state: "detached", timeout: 300_000 });
  }
}
