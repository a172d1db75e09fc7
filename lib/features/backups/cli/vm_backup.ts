// SPDX-License-Identifier: GPL-2.0-or-later
import { basename } from "node:path/posix";
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { judgeBackup } from "../../../model/storage/backup_verdict.ts";
import { changeEach } from "../../../cli/changes/bulk.ts";
import { excludedDisks } from "../../../cli/changes/disk_names.ts";
import { pathOfPool } from "../../../cli/changes/disk_pools.ts";
import { selectVms } from "../../../cli/changes/select.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { amount } from "../../../cli/output/human.ts";
import { durationOf } from "../../../cli/output/units.ts";

/** `vm backup`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  if (input.flag("full") && input.flag("incremental")) {
    throw new VirtxError("invalid", "Use either --full or --incremental");
  }
  const { cluster, vms } = await selectVms(context, input);
  const [wanted, deadlineMs] = [input.string("pool"), durationOf(input.string("deadline"), "--deadline")];
  const pool = wanted === undefined ? undefined : await pathOfPool(wanted, cluster, "--pool");
  const options = {
    pool,
    full: input.flag("full"),
    incremental: input.flag("incremental") || undefined,
    compress: input.flag("compress") || undefined,
    allowstall: input.flag("allow-stall") || undefined,
    deadline: deadlineMs && Math.ceil(deadlineMs / 1_000),
  };
  const excluded = new Map<string, readonly string[]>();
  for (const vm of vms) excluded.set(vm.uuid, await excludedDisks(input, cluster, vm));
  return await changeEach({ context, input, cluster, vms, parallel: 2 }, (vm) => ({
    vm,
    title: `Backing up ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/backups", {
      uuid: vm.uuid,
      body: { ...options, exclude: excluded.get(vm.uuid) },
    }),
    done: (result, warning) =>
      (result === undefined ? "backed up" : summaryOf(readAs("Backup", result))) +
      (warning && `; ${warning}`),
    details: (result) => ({ backup: result === undefined ? null : readAs("Backup", result).name }),
    begun: "backing up",
  }));
}

/** "backup 20261226-153000, 12 MiB in /vms; data.raw in full: only qcow2 files record their changes". */
function summaryOf(backup: Backup): string {
  const { name, pool, disks } = backup;
  const reasons = Map.groupBy(disks.filter(({ parent }) => parent === ""), ({ why }) => why);
  const full = [...reasons].map(([why, some]) =>
    `${
      some.length === disks.length ? "" : `${some.map(({ path }) => basename(path)).join(" and ")} `
    }in full: ${why}`
  );
  const size = amount(disks.reduce((sum, { physical }) => sum + physical, 0));
  // The host warns of the disks with skip-backup.
  const omitted = judgeBackup(backup).omitted.map((path) => `${basename(path)} is left out`);
  return [`backup ${name}, ${size} in ${pool}`, ...full.length > 0 ? full : ["only the changes"], ...omitted]
    .join("; ");
}
