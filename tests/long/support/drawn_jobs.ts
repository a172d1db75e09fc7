// SPDX-License-Identifier: GPL-2.0-or-later
import type { PageJobs } from "../../lab/support/page_jobs.ts";
import { sampleOf } from "../../support/walk_length.ts";

/** Like jobs that start at the home page. None may need what another has left. */
export class DrawnJobs {
  readonly #jobs: (() => Promise<void>)[] = [];

  constructor(readonly ui: PageJobs) {}

  add(name: string, work: () => Promise<void>): void {
    this.#jobs.push(() => this.ui.job(name, "/ui/", work));
  }

  /** Does as many as asked, which the seed draws, or all in the long form. */
  async run(count: number): Promise<void> {
    for (const job of sampleOf(this.#jobs, count)) await job();
  }
}
