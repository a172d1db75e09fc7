// SPDX-License-Identifier: GPL-2.0-or-later
import type { Directory } from "../../../client/directory.ts";
import { requestFor } from "../../../client/routes.ts";
import type { RestoreVerdict } from "../../../model/api.gen.ts";
import { type NewVmChoice, planNewVm } from "../model/restore/new_vm.ts";
import { printDryDefinition, requestVm, requireNewName } from "../../../cli/changes/creation.ts";
import { definitionQuery, showVerdict } from "../../../cli/changes/update.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { networkIssue, networkName } from "../model/restore/networks.ts";
import { reconnectedNets } from "./restored_nets.ts";
import { planOnHost, type Restore, showCopy, shownIn, showNotes, showSteps } from "./restore_plans.ts";
import { Firmware } from "../../../model/enums.ts";
import { VIDEO_MODELS } from "../../../model/hardware.ts";
import { given } from "../../../std/given.ts";
import { confirm } from "../../../cli/changes/prompt.ts";

/** Restores a deleted VM, or a copy. */
export async function restoreAsNewVm(restore: Restore, directory: Directory): Promise<ExitCode> {
  const { context, input, cluster, source } = restore;
  const { backup } = source;
  const choice = withNets(restore, { ...restore.choice, name: input.string("name"), ...hardwareIn(input) });
  if (choice.name !== undefined) requireNewName(choice.name);
  const wanted = input.string("host");
  const host = wanted === undefined ? undefined : (await directory.host(wanted)).uuid;
  const restoring = (confirmed: { readonly host?: string; readonly plan?: string } = {}) =>
    requestFor("POST /vms/{uuid}/backups/restore", {
      uuid: backup.vm,
      query: definitionQuery(input),
      body: { backup: backup.name, ...choice, host, start: input.flag("start"), ...confirmed },
    });
  const verdict = await planOnHost(cluster, restoring());
  const shown = shownIn(verdict);
  showNetworkRemedies(restore, verdict);
  showHardwareRemedies(restore, verdict);
  if (input.flag("dry-run")) {
    await printDryDefinition(context, verdict.vmdef);
    if (!context.options.quiet) showSteps(context, shown);
    return showVerdict(context, verdict);
  }
  showNotes(context, shown);
  if (verdict.fits && verdict.losses?.length) {
    const question = sanitize(`Restore ${verdict.vmdef.name} from the older backup?`);
    if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  }
  const details = () => ({ backup: backup.name, ...shown });
  const request = restoring({ host: verdict.host, plan: verdict.plan });
  const code = await requestVm(
    verdict.vmdef.name,
    { ...request, details },
    {
      context,
      cluster,
      input,
      chosen: host === undefined && directory.hosts.length > 1 ? verdict.name : undefined,
      withStart: request,
      starts: choice.live,
    },
  );
  await showCopy(restore, verdict.vmdef.name);
  return code;
}

/** The host's own message is that for any new VM, and does not know the flags of a restore. */
function showNetworkRemedies({ context }: Restore, verdict: RestoreVerdict): void {
  const missing = verdict.vmdef.nets.filter((_, position) => networkIssue(verdict, position));
  for (const name of context.options.quiet ? [] : new Set(missing.map(networkName))) {
    context.err.line(sanitize(
      `hint: --net from=${name},bridge=NAME connects the NICs on ${name} elsewhere; --isolated does without them`,
    ));
  }
}

/** The flag that changes each field which a host may refuse. */
const FLAG_OF_FIELD: Readonly<Record<string, string>> = {
  "vmdef.machine": "--machine TYPE",
  "vmdef.video": "--video MODEL",
  "vmdef.cpudef.model": "--cpu-model MODEL",
  "vmdef.firmware": "--firmware bios",
  "vmdef.secure_boot": "--no-secure-boot",
  "vmdef.tpm": "--no-tpm",
};

function showHardwareRemedies({ context }: Restore, { obstacles }: RestoreVerdict): void {
  const flags = new Set(obstacles.flatMap(({ field }) => FLAG_OF_FIELD[field] ?? []));
  if (flags.size === 0 || context.options.quiet) return;
  context.err.line(`hint: the restore can give the VM other hardware: ${[...flags].join(" ")}`);
}

function hardwareIn(input: Input): Pick<NewVmChoice, "hardware"> {
  const machine = input.string("machine");
  const firmware = input.string("firmware");
  const hardware = given({
    machine: machine === "none" ? "" : machine,
    video: VIDEO_MODELS.find((model) => model === input.string("video")),
    cpu_model: input.string("cpu-model"),
    firmware: firmware === undefined ? undefined : firmware === "uefi" ? Firmware.uefi : Firmware.bios,
    secure_boot: input.flag("no-secure-boot") ? false : undefined,
    tpm: input.flag("no-tpm") ? false : undefined,
  });
  return Object.keys(hardware).length > 0 ? { hardware } : {};
}

/** Adds the NICs as --net and --remove-net leave them. */
function withNets({ input, source }: Restore, choice: NewVmChoice): NewVmChoice {
  const [changed, removed] = [input.strings("net"), input.strings("remove-net")];
  if (changed.length + removed.length === 0) return choice;
  const def = { ...planNewVm(source, choice).vmdef, nets: source.backup.vmdef.nets };
  return { ...choice, nets: reconnectedNets(def, changed, removed) };
}
