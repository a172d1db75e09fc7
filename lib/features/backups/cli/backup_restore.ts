// SPDX-License-Identifier: GPL-2.0-or-later
import { backupsOf } from "../client/backup_owners.ts";
import { chooseBackup, earlierVmText } from "../client/backups.ts";
import { directoryOf } from "../../../client/directory.ts";
import { HostState } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { pathOfPool } from "../../../cli/changes/disk_pools.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { restoreAsNewVm } from "./restore_new_vm.ts";
import { reconnectedNets } from "./restored_nets.ts";
import { restoreInPlace } from "./restore_in_place.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { judgeBackup } from "../../../model/storage/backup_verdict.ts";
import { defaultBackup, requireSafeDefault } from "../model/default_backup.ts";
import { riskOfTwins } from "../model/restore/risks.ts";
import { bandwidthIn } from "./backup_flags.ts";
import { HARDWARE_FLAGS } from "./hardware_flags.ts";
import { requireIntactChoice } from "../model/restore/plan.ts";

/** `backup restore`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const names = [input.argument("backup")];
  const { vm, exists, backups } = await backupsOf(cluster, input.required("vm"), { names }, directory);
  const isCopy = input.string("name") !== undefined;
  const needsAllDisks = (isCopy || !exists) && !input.flag("disk") && !input.flag("exclude");
  const wanted = input.argument("backup") ?? lastGoodPull(context, backups, needsAllDisks);
  const backup = chooseBackup(backups, vm, wanted);
  const chosen = {
    disks: input.strings("disk"),
    exclude: input.strings("exclude"),
    ...input.flag("salvage") && { salvage: true },
  };
  requireIntactChoice({ backup, backups }, vm.name, chosen);
  if (input.argument("backup") === undefined) {
    requireSafeDefault(backup, backups, vm.name, input.flag("disk"));
  }
  const isolated = input.flag("isolated");
  const risk = riskOfTwins(backup, isCopy ? "copy" : exists ? "in place" : "as itself", { isolated });
  if (risk !== undefined && !input.flag("dry-run")) {
    const question = `This backup is from another cluster, and ${risk}. Is the original off?`;
    if (!await confirm(context, sanitize(question), input.flag("yes"))) return ExitCode.refused;
  }
  const pool = input.string("pool");
  const choice = {
    ...chosen,
    pool: pool === undefined ? undefined : await pathOfPool(pool, cluster, "--pool"),
    live: input.flag("live") || undefined,
    bandwidth: bandwidthIn(input),
    ...isolated && { isolated },
    ...risk !== undefined && { original_off: true },
  };
  const restore = { context, input, cluster, source: { backup, backups }, choice };
  if (isCopy || !exists) {
    for (const flag of ["pair", "restart"]) {
      if (input.flag(flag)) throw new VirtxError("invalid", `--${flag} is for a restore in place`);
    }
    const { name } = backup.vmdef;
    const isTaken = !isCopy && directory.vms.some((other) => other.name === name);
    if (isTaken && !input.flag("allow-duplicate-name") && !input.flag("dry-run")) {
      throw new VirtxError(
        "duplicate",
        `Cannot restore VM "${name}": another VM has that name now.\n` +
          `${earlierVmText({ uuid: vm.uuid, name, exists, backups }, backup)}\n` +
          "For its own UUID and addresses, rename the present VM first, or use --allow-duplicate-name",
      );
    }
    if (!isCopy && name !== vm.name) {
      context.err.line(
        sanitize(`warning: ${vm.name} comes back as ${name}, its name at the time of the backup`),
      );
    }
    return await restoreAsNewVm(restore, directory);
  }
  const setting = HARDWARE_FLAGS.find(({ name }) => input.flag(name));
  if (setting) {
    throw new VirtxError(
      "invalid",
      `--${setting.name} is for a new VM. In place, a VM keeps its definition: change that with virtx vm update`,
    );
  }
  if ("cstate" in vm && vm.cstate !== HostState.active) {
    throw new VirtxError(
      "host_unavailable",
      `Cannot restore VM "${vm.name}": its host is unreachable, and may still run it. Once that host is off, take ` +
        `the VM over (virtx vm register ${vm.uuid} --host HOST) and restore again; or make a copy (--name)`,
    );
  }
  const changed = input.strings("net");
  const removed = input.strings("remove-net");
  if (changed.length + removed.length === 0) return await restoreInPlace(restore, vm);
  const nets = reconnectedNets((await cluster.vm(vm.uuid)).def, changed, removed);
  return await restoreInPlace({ ...restore, choice: { ...choice, nets } }, vm);
}

/** Names the default backup and says why, unless that is the latest. */
function lastGoodPull(
  { err }: Context,
  backups: readonly Backup[],
  needsAllDisks: boolean,
): string | undefined {
  const latest = backups.at(-1);
  const chosen = defaultBackup(backups, needsAllDisks);
  if (latest === undefined || chosen === undefined || chosen === latest) return undefined;
  const { reason, omitted } = judgeBackup(latest);
  const why = reason || `backup ${latest.name} lacks ${omitted.join(" and ")}`;
  err.line(sanitize(`warning: ${why}, so backup ${chosen.name} is restored`));
  return chosen.name;
}
