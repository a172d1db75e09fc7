// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { crowdedPage } from "../../tests/long/support/crowded_page.ts";
import { atMost, type Bench } from "./row.ts";

const WATCHED_MS = 15_000;

/** The processor time that 10,000 VMs take in the web UI in Chromium, while 100 of them change a second. */
const bench: Bench = async () => {
  await using crowd = await crowdedPage();
  const { page } = crowd;
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  const seconds = async () => {
    const { metrics } = await session.send("Performance.getMetrics");
    const of = (name: string) => metrics.find((metric) => metric.name === name)?.value ?? NaN;
    return { script: of("ScriptDuration"), all: of("ThreadTime"), passed: performance.now() / 1000 };
  };
  using _churn = crowd.churn();
  const rows = [];
  const groupBy = (by: string): Promise<unknown> => page.getByLabel("Grouping").selectOption(by);
  const views = {
    "by name": () => Promise.resolve(),
    "grouped by host": () => groupBy("host"),
    "in 1,000 stacks": () => groupBy("stack"),
    "grouped by a tag, and collapsed": async () => {
      await groupBy("tag:team");
      await page.getByRole("button", { name: "Collapse all" }).click();
    },
    "by state": async () => {
      await groupBy("");
      await page.getByRole("button", { name: "State" }).click();
    },
    "on the home page": () => page.getByRole("link", { name: "Cluster" }).click(),
  };
  for (const [view, show] of Object.entries(views)) {
    await show();
    await delay(2_000);
    const before = await seconds();
    await delay(WATCHED_MS);
    const after = await seconds();
    const share = (of: "script" | "all") => 100 * (after[of] - before[of]) / (after.passed - before.passed);
    const what = `10,000 VMs ${view}, 100 changes a second`;
    rows.push(atMost(`${what}: script of the tab`, share("script"), "% of a core", 5));
    rows.push({ name: `${what}: all of its main thread`, value: share("all"), unit: "% of a core" });
  }
  return rows;
};
export default bench;
