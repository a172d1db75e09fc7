// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import type { VmItem } from "../../../client/vms.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { MigrationType } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { CONVERGENCE_MEASURES, type ConvergenceMeasure, type VmMigrateOptions } from "../../../model/vm.ts";
import { changeEach } from "../../changes/bulk.ts";
import type { Change } from "../../changes/change.ts";
import { migrating } from "../../changes/migration.ts";
import { selectVms } from "../../changes/select.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";
import { sanitize } from "../../output/sanitize.ts";
import { countOf, parseDuration, sizeOf } from "../../output/units.ts";
import { VERDICT_VIEW } from "../../views/migration.ts";

/** Migrations at a time. They share the network between the hosts. */
const PARALLEL = 2;

/** `vm migrate`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, directory, vms } = await selectVms(context, input);
  const bulk = { context, input, cluster, vms, parallel: PARALLEL };
  if (input.flag("abort")) return await changeEach(bulk, aborting);
  const target = input.string("host");
  const host = target === undefined ? "" : (await directory.host(target)).uuid;
  // openSUSE/virtx refuses the field for a VM that is off, even if it has no local disk.
  const copiesCold = input.flag("copy-disks") && directory.hosts.every(({ runs }) => runs !== "prototype");
  if (input.flag("dry-run")) {
    let fits = true;
    for (const vm of vms) {
      if (vms.length > 1 && isForPeople(context.options.format)) context.out.line(`${sanitize(vm.name)}:`);
      const verdicts = await cluster.call("POST /vms/{uuid}/runstate/migrate?dry_run=true", {
        uuid: vm.uuid,
        body: options(vm, host, input, copiesCold),
      });
      await context.printer.list({
        ...VERDICT_VIEW,
        record: (verdict) => ({ ...VERDICT_VIEW.record(verdict), vmname: vm.name, vmuuid: vm.uuid }),
      }, verdicts);
      if (verdicts.length === 0) {
        const isAlone = directory.hosts.length < 2;
        context.err.line(isAlone ? "There is no other host." : "No other host fits; --host NAME shows why.");
      }
      fits &&= verdicts.some((verdict) => verdict.fits);
    }
    return fits ? ExitCode.ok : ExitCode.refused;
  }
  return await changeEach(
    bulk,
    (vm) => migrating(vm, options(vm, host, input, copiesCold), directory.hostName),
  );
}

function aborting(vm: VmItem): Change {
  return {
    vm,
    title: `Aborting the migration of ${vm.name}`,
    ...requestFor("DELETE /vms/{uuid}/runstate/migrate", { uuid: vm.uuid }),
    done: () => "migration aborted",
    begun: "aborting the migration",
  };
}

function options(vm: VmItem, host: string, input: Input, copiesCold: boolean): VmMigrateOptions {
  const deadline = input.string("deadline");
  const migration_type = typeOf(vm, input);
  const bandwidth = sizeOf(input.string("bandwidth"), "--bandwidth") ?? 0;
  const isCold = migration_type === MigrationType.cold;
  return {
    host,
    migration_type,
    convergence: measures(input.string("converge")),
    ...input.flag("ignore-memory") && { ignore_memory: true },
    // Some of several VMs can be off. The options for sending memory do not apply to them.
    ...(isCold
      ? { deadline: 0, bandwidth: 0, connections: 0, ...copiesCold && { copy_disks: true, bandwidth } }
      : {
        deadline: deadline === undefined ? 0 : Math.ceil(parseDuration(deadline, "--deadline") / 1000),
        bandwidth,
        connections: countOf(input.string("connections"), "--connections") ?? 0,
        ...input.flag("copy-disks") && { copy_disks: true },
      }),
  };
}

/**
 * VMs that run migrate live, others cold. The user can ask for one of them; the server then refuses if it is
 * impossible.
 */
function typeOf({ runstate }: VmItem, input: Input): MigrationType {
  if (input.flag("live") && input.flag("cold")) {
    throw new VirtxError("invalid", "Use either --live or --cold");
  }
  if (input.flag("live")) return MigrationType.live;
  if (input.flag("cold")) return MigrationType.cold;
  return OFF.includes(runstate) ? MigrationType.cold : MigrationType.live;
}

function measures(text: string | undefined): readonly ConvergenceMeasure[] {
  if (text === undefined) return ["downtime", "throttle"];
  return text.split(",").map((word) => {
    const measure = CONVERGENCE_MEASURES.find((known) => known === word.trim());
    if (measure !== undefined) return measure;
    throw new VirtxError(
      "invalid",
      `--converge must be one or more of ${CONVERGENCE_MEASURES.join(", ")}, not ${JSON.stringify(word)}`,
    );
  });
}
