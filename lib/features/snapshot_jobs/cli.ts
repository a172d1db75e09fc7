// SPDX-License-Identifier: GPL-2.0-or-later
import { ACCEPT_UNPROTECTED_FLAG } from "../../cli/commands/common.ts";
import { COVERAGE_FLAGS, ENABLE_FLAGS, JOB, retentionFlags } from "../../cli/commands/jobs.ts";
import type { Command } from "../../cli/core/command.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

const runner = (name: "set" | "list" | "start" | "remove"): Command["load"] => async () => ({
  run: (await import("./cli/snapshot_job.ts"))[name],
});

export const SNAPSHOT_JOBS_CLI: CliFeature = {
  commands: [
    {
      path: ["snapshot", "job", "set"],
      derives: { verbs: ["create", "update", "get"], what: "snapshot job", missing: "not_found" },
      summary: "Create or change a job that takes snapshots on a schedule",
      description:
        "A new job needs --schedule, and --vm, --selector or --all. After each snapshot it deletes those of " +
        "its own that it no longer keeps, and never any other. Without a --keep flag it keeps the last 7, and " +
        "the counts add up to at most 19. Omitted flags keep their values.",
      arguments: [JOB],
      flags: [
        ...COVERAGE_FLAGS,
        ...retentionFlags("snapshot"),
        ...ENABLE_FLAGS,
        ACCEPT_UNPROTECTED_FLAG,
      ],
      examples: [{
        command: "virtx snapshot job set daily --selector env=prod --schedule 06:00 --keep-daily 7",
        summary: "Every morning, for a week",
      }],
      load: runner("set"),
    },
    {
      path: ["snapshot", "job", "list"],
      summary: "List the snapshot jobs",
      examples: [{ command: "virtx snapshot job list", summary: "With their next runs" }],
      load: runner("list"),
    },
    {
      path: ["snapshot", "job", "run"],
      summary: "Request an extra run of a snapshot job",
      description: "Hosts start it within 30 seconds. virtx operation list shows the snapshots.",
      arguments: [JOB],
      examples: [{ command: "virtx snapshot job run daily", summary: "Without waiting for the morning" }],
      load: runner("start"),
    },
    {
      path: ["snapshot", "job", "delete"],
      summary: "Delete a snapshot job, and keep its snapshots",
      arguments: [JOB],
      examples: [{
        command: "virtx snapshot job delete daily",
        summary: "Its snapshots are no longer pruned",
      }],
      load: runner("remove"),
    },
  ],
  applyKinds: async () => (await import("./cli/apply.ts")).KINDS,
};
