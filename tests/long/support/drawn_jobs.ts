// SPDX-License-Identifier: GPL-2.0-or-later
import type { PageJobs } from "../../lab/support/page_jobs.ts";
import { sampleOf } from "../../support/walk_length.ts";

interface Job {
  readonly name: string;
  readonly work: () => Promise<void>;
  readonly isFixed: boolean;
}

/** Like jobs that start at the home page. None may need what a drawn one has left. */
export class DrawnJobs {
  readonly #jobs: Job[] = [];

  constructor(readonly ui: PageJobs) {}

  add(name: string, work: () => Promise<void>): void {
    this.#jobs.push({ name, work, isFixed: false });
  }

  /** Adds a job that every run does, in its place among the drawn ones. */
  always(name: string, work: () => Promise<void>): void {
    this.#jobs.push({ name, work, isFixed: true });
  }

  /** Does the fixed jobs and as many others as asked, which the seed draws, or all in the long form. */
  async run(count: number): Promise<void> {
    const drawn = sampleOf(this.#jobs.filter(({ isFixed }) => !isFixed), count);
    for (const job of this.#jobs) {
      if (job.isFixed || drawn.includes(job)) await this.ui.job(job.name, "/ui/", job.work);
    }
  }
}
