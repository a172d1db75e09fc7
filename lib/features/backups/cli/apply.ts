// SPDX-License-Identifier: GPL-2.0-or-later
import { poolPath } from "../../../client/pools.ts";
import { DEFAULT_KEEP } from "../../../model/storage/backup.ts";
import { JOB_DEFAULTS } from "../model/backup_job.ts";
import { completeJob, jobBody, jobInFile, jobNeeds } from "../../../cli/apply/jobs.ts";
import type { Fields, Kind, Need, Site } from "../../../cli/apply/kind.ts";
import { newPoolOf } from "../../../cli/apply/storage.ts";
import { clusterObject } from "../../../cli/apply/objects.ts";

const BACKUP_JOB = {
  async list(site: Site): Promise<readonly { readonly name: string }[]> {
    return (await site.cluster.call("GET /backup-jobs")).items.map((job) => jobInFile(job, site));
  },
  async complete({ only, ...fields }: Fields, site: Site, now: Fields | undefined): Promise<Fields> {
    const named = [only ?? []].flat().length > 0 && { selector: "all", only };
    const job = await completeJob(
      { ...JOB_DEFAULTS, keep: { last: DEFAULT_KEEP }, ...named, ...fields },
      site,
    );
    // The server chooses the pool of a new job.
    const pool = job.pool ?? now?.pool;
    return pool === undefined ? job : { ...job, pool: poolPath(String(pool)) };
  },
  needs(job: Fields, site: Site): readonly Need[] {
    const id = job.pool === undefined ? undefined : newPoolOf(site, String(job.pool));
    return [...id === undefined ? [] : [{ id, field: "pool" }], ...jobNeeds(job)];
  },
  toBody: jobBody,
};

export const KINDS: readonly Kind[] = [clusterObject("backup-job", "/backup-jobs", BACKUP_JOB)];
