// SPDX-License-Identifier: GPL-2.0-or-later
/** The edits of a backup job or a snapshot job, for addObjectChange. */
import { invalidRequest } from "../../http/body.ts";
import { fieldIssue, VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { LABEL, LABEL_RULE } from "../../model/placement_rules.ts";
import type { ScheduledJob } from "../../model/storage/job.ts";
import { type Keep, keepTotal } from "../../model/storage/retention.ts";
import type { Clock } from "../../std/clock.ts";
import { isSameData } from "../../std/json.ts";
import type { Consent } from "../../vm/interfaces/use_cases.ts";
import type { Protection } from "../pipeline/object_losses.ts";

/** A request that sets a job. What it leaves out keeps its value. */
interface JobRequest {
  readonly name: string;
  readonly body: { readonly schedule?: string | undefined; readonly keep?: Keep | undefined };
}

export class JobEdits<Job extends ScheduledJob> {
  /** @param product what such a job makes */
  constructor(private readonly product: "backup" | "snapshot", private readonly clock: Clock) {}

  get protection(): Protection<ScheduledJob> {
    return { noun: `${this.product} job`, baseline: withoutNamedVms };
  }

  /** @throws VirtxError invalid */
  async check({ name, body: { schedule } }: JobRequest): Promise<void> {
    if (!LABEL.test(name)) throw invalidRequest([fieldIssue("name", safe(LABEL_RULE))]);
    if (schedule === undefined) return;
    const { nextRun } = await import("../../model/storage/calendar.ts");
    nextRun({ schedule, timezone: "UTC" }, this.clock());
  }

  /** @param defaults of a new job. @throws VirtxError invalid */
  set(now: Job | undefined, { name, body }: JobRequest, defaults: Partial<Job> & Pick<Job, "keep">): Job {
    const { product } = this;
    const keep = now || body.keep ? { ...now?.keep, ...body.keep } : defaults.keep;
    const job = { ...defaults, requested: 0, ...now, ...body, name, keep } as unknown as Job;
    if (!job.selector || !job.schedule) {
      throw new VirtxError(
        "invalid",
        msg`A new ${safe(product)} job needs a schedule, and a selector or all VMs`,
      );
    }
    if (keepTotal(keep) === 0) {
      throw new VirtxError("invalid", msg`A ${safe(product)} job must keep at least one ${safe(product)}`);
    }
    const isSame = (["schedule", "timezone", "enabled"] as const).every((key) => job[key] === now?.[key]);
    return isSame ? job : { ...job, since: this.clock() };
  }

  /** Requests an extra run. @throws VirtxError not_found, conflict */
  run(now: Job | undefined, name: string): Job {
    const job = this.#existing(now, name);
    if (job.enabled) return { ...job, requested: this.clock() };
    throw new VirtxError("conflict", msg`The ${safe(this.product)} job "${name}" is disabled`);
  }

  /** @throws VirtxError not_found */
  delete(now: Job | undefined, name: string): undefined {
    this.#existing(now, name);
  }

  #existing(job: Job | undefined, name: string): Job {
    if (job === undefined) {
      throw new VirtxError("not_found", msg`There is no ${safe(this.product)} job "${name}"`);
    }
    return job;
  }
}

/**
 * A request names the VMs that it excludes, and all of them if it disables the job. It only names those that
 * it drops from `only` if its sender has read that list: `--vm` looks as if it added to it.
 */
function withoutNamedVms(
  before: ScheduledJob,
  after: ScheduledJob,
  consent: Consent,
): ScheduledJob | undefined {
  const listed = before.only ?? [];
  const staying = new Set(after.only);
  const selectsSame = isSameData(before.selector, after.selector) && isSameData(listed, [...staying]);
  if (selectsSame || !after.enabled) return undefined;
  const dropped = consent === "removals" && staying.size > 0 ? listed.filter((vm) => !staying.has(vm)) : [];
  return { ...before, exclude: [...before.exclude, ...after.exclude, ...dropped] };
}
