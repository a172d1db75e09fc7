// SPDX-License-Identifier: GPL-2.0-or-later
import { completeJob, jobBody, jobInFile, jobNeeds } from "../../../cli/apply/jobs.ts";
import type { Kind } from "../../../cli/apply/kind.ts";
import { clusterObject } from "../../../cli/apply/objects.ts";
import { ignoring } from "../../../model/error.ts";
import { JOB_DEFAULTS } from "../model/job.ts";

export const KINDS: readonly Kind[] = [clusterObject("snapshot-job", "/snapshot-jobs", {
  async list(site) {
    // An export must also work against a host that has no snapshot jobs.
    const { items = [] } = await site.cluster.call("GET /snapshot-jobs").catch(ignoring("not_found")) ?? {};
    return items.map((job) => jobInFile(job, site));
  },
  complete(fields, site) {
    const isByName = [fields.only ?? []].flat().length > 0;
    return completeJob({ ...JOB_DEFAULTS, ...isByName && { selector: "all" }, ...fields }, site);
  },
  needs: jobNeeds,
  toBody: jobBody,
})];
