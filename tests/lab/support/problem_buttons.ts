// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Locator } from "playwright-core";
import type { ClusterProblem } from "../../../lib/model/api.gen.ts";
import type { ProblemCode } from "../../../lib/model/problem_codes.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { LabDaemon } from "./lab_daemon.ts";
import type { PageJobs } from "./page_jobs.ts";
import { button, problemLine, sees } from "./page_lab.ts";
import { assertPlainWords } from "./plain_words.ts";

const TIMEOUT_MS = 90_000;
const POLL_MS = 1_000;

/** Presses the buttons of real problems. tests/unit/page/problem_buttons_test.ts looks for `mends`. */
export class ProblemButtons {
  constructor(readonly ui: PageJobs, readonly daemon: () => LabDaemon) {
    ui.page.setDefaultTimeout(TIMEOUT_MS / 2);
  }

  get dialog(): Locator {
    return this.ui.page.getByRole("dialog");
  }

  /** Waits until a problem is listed, with such a remedy. */
  async listed(code: ProblemCode, remedy = /^/, timeoutMs = TIMEOUT_MS): Promise<ClusterProblem> {
    let all: readonly ClusterProblem[] = [];
    const find = async () =>
      (all = await this.#all()).find((one) => one.code === code && remedy.test(one.remedy));
    return await until(`${code} with ${remedy}`, find, timeoutMs, POLL_MS).catch((cause) => {
      throw new Error(all.map((one) => `${one.code}: ${one.reason}. ${one.remedy}`).join("\n"), { cause });
    });
  }

  /** Shows a problem on the home page, and returns its line. */
  async line(code: ProblemCode, subject = ""): Promise<Locator> {
    const { page } = this.ui;
    await this.listed(code);
    await page.goto("/ui/");
    const line = problemLine(page, code).filter({ hasText: subject }).first();
    const more = button(page, "All \\d+ problems");
    await line.or(more).first().waitFor();
    if (await more.count() > 0) await more.click();
    const members = button(line, "Show all");
    if (await members.count() === 0) return line;
    await members.click();
    return problemLine(page, code).filter({ hasText: subject, has: page.locator("button.title") }).first();
  }

  /**
   * Presses a problem's button, which must have this label and know what it acts on.
   * @param label with `> ` before it for a further remedy, which the line has folded
   */
  async press(code: ProblemCode, label: string, subject = ""): Promise<void> {
    const line = await this.line(code, subject);
    if (label.startsWith("> ")) {
      await line.locator("button.title").click();
      return await line.getByRole("button", { name: label.slice(2), exact: true }).click();
    }
    const remedy = line.locator(".remedies .remedy");
    assert.equal(await remedy.innerText(), label);
    await assertPlainWords(this.ui.page);
    await remedy.click();
    assert.equal(await this.ui.page.getByLabel(/^Which (VM|host)\?/).count(), 0);
  }

  /**
   * Presses a problem's button, does what follows, and sees the problem end.
   * @param finish by default, it confirms the dialog
   * @param subject a part of its name, if several have that problem
   */
  async mends(code: ProblemCode, label: string, finish = () => this.confirm(), subject = ""): Promise<void> {
    await this.press(code, label, subject);
    await finish();
    const isOver = async () =>
      !(await this.#all()).some((one) => one.code === code && one.subject.name.includes(subject)) ||
      undefined;
    await until(`${code} to end`, isOver, TIMEOUT_MS, POLL_MS);
    await this.ui.page.goto("/ui/");
    await this.ui.settled();
    await problemLine(this.ui.page, code).filter({ hasText: subject }).waitFor({ state: "detached" });
  }

  /** Submits the open dialog, and types what it asks for. */
  async confirm(entries: Parameters<PageJobs["fill"]>[0] = {}): Promise<void> {
    const submit = this.dialog.locator("[type=submit]");
    await submit.waitFor();
    await this.ui.fill(entries);
    const [, word] = /Type “(.*)” to confirm/.exec(await this.dialog.innerText()) ?? [];
    if (word) await this.ui.fill({ [`Type “${word}” to confirm`]: word });
    await this.ui.settled();
    await assertPlainWords(this.ui.page);
    await submit.click();
    await submit.waitFor({ state: "detached" });
  }

  /** Gives the VM whose memory form is shown this much. */
  async setMemory(size: string): Promise<void> {
    const { page } = this.ui;
    await page.locator("form input").and(page.getByLabel("Memory", { exact: true })).fill(size);
    await this.ui.press("Save changes");
    await sees(page, "was changed");
  }

  async #all(): Promise<readonly ClusterProblem[]> {
    return (await this.daemon().json<{ items: ClusterProblem[] }>("GET", "/problems")).items;
  }
}
