// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import type { Directory } from "../../../client/directory.ts";
import { ifAnswered } from "../../../client/optional.ts";
import { requestFor } from "../../../client/routes.ts";
import type { RestoreVerdict } from "../../../model/api.gen.ts";
import { isInvalid } from "../../../model/error.ts";
import { fittedToHost, type NewVmChoice, planNewVm } from "../model/restore/new_vm.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import type { Vmdef } from "../../../model/vm.ts";
import {
  createVm,
  placed,
  printDryDefinition,
  requestVm,
  requireNewName,
} from "../../../cli/changes/creation.ts";
import { definitionQuery, showVerdict } from "../../../cli/changes/update.ts";
import { isCompat } from "../../../cli/core/compat.ts";
import type { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { networkIssue, networkName } from "../model/restore/networks.ts";
import { reconnectedNets } from "./restored_nets.ts";
import { planOnHost, type Restore, showCopy, shownIn, showNotes, showSteps } from "./restore_plans.ts";
import { isFieldTooNew } from "../../../model/older_texts.ts";
import { Firmware } from "../../../model/enums.ts";
import { VIDEO_MODELS } from "../../../model/hardware.ts";
import { given } from "../../../std/given.ts";

/** How many hosts are asked in search of an upgraded one. */
const HOST_TRIES = 16;

/** Restores a deleted VM, or a copy. */
export async function restoreAsNewVm(restore: Restore, directory: Directory): Promise<ExitCode> {
  const { context, input, cluster, source } = restore;
  const { backup } = source;
  const choice = withNets(restore, { ...restore.choice, name: input.string("name"), ...hardwareIn(input) });
  if (choice.name !== undefined) requireNewName(choice.name);
  const wanted = input.string("host");
  const host = wanted === undefined
    ? isCompat(input, "0.1") ? "" : undefined
    : (await directory.host(wanted)).uuid;
  const restoring = (confirmed: { readonly host?: string; readonly plan?: string } = {}) =>
    requestFor("POST /vms/{uuid}/backups/restore", {
      uuid: backup.vm,
      query: definitionQuery(input),
      body: { backup: backup.name, ...choice, host, start: input.flag("start"), ...confirmed },
    });
  const verdict = await planOnHost(restore, restoring());
  if (verdict === undefined) return await onOlderHost(restore, choice);
  const shown = shownIn(verdict);
  showNetworkRemedies(restore, verdict);
  showHardwareRemedies(restore, verdict);
  if (input.flag("dry-run")) {
    await printDryDefinition(context, verdict.vmdef);
    if (!context.options.quiet) showSteps(context, shown);
    return showVerdict(context, verdict);
  }
  showNotes(context, shown);
  const details = () => ({ backup: backup.name, ...shown });
  const request = restoring({ host: verdict.host, plan: verdict.plan });
  const code = await requestVm(verdict.vmdef.name, { ...request, details }, {
    context,
    cluster,
    input,
    chosen: host === undefined && directory.hosts.length > 1 ? verdict.name : undefined,
    withStart: request,
    starts: choice.live,
  });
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

/** Nothing without such a flag, because hosts up to 0.6 refuse the field. */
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

/** Plans it here, and sends a create. */
async function onOlderHost(
  { context, input, cluster, source }: Restore,
  choice: NewVmChoice,
): Promise<ExitCode> {
  const { backup } = source;
  const whole = planNewVm(source, choice);
  const { host, chosen, isOld } = await hostFor(whole.vmdef, backup, cluster, input);
  const { vmdef, notes } = await fittedToHost(whole, async (vmdef) => {
    const verdict = cluster.verdictOn(requestFor("POST /vms", { body: { vmdef, host } }));
    return await ifAnswered(verdict);
  });
  const lack = "its host is not upgraded, so it gets a new UUID, no TPM state, and no checksums are compared";
  showNotes(context, { disks: [], notes: isOld ? [...notes, lack] : notes });
  const identity = choice.name === undefined && backup.includes && !isOld ? { uuid: backup.vm } : {};
  return await createVm({ vmdef, host, ...identity }, { context, cluster, input, chosen, typed: [] });
}

/** Prefers a host that restores the whole machine. Older ones do not know `uuid`. */
async function hostFor(
  vmdef: Vmdef,
  { vm: uuid, includes }: Backup,
  cluster: Cluster,
  input: Input,
): Promise<{ readonly host: string; readonly chosen?: string | undefined; readonly isOld?: boolean }> {
  const isOld = (host: string): Promise<boolean> =>
    cluster.verdictOn(requestFor("POST /vms", { body: { vmdef, host, uuid } }))
      .then(() => false, (error) => isInvalid(error) && isFieldTooNew(error, "uuid"));
  const best = await placed(vmdef, cluster, input);
  if (!includes || best.host === "" || !await isOld(best.host)) return best;
  const ranking = best.chosen
    ? await cluster.call("POST /placement/ranking", { body: { vmdef } })
    : undefined;
  for (const { host, name, fits } of ranking?.items.slice(0, HOST_TRIES) ?? []) {
    if (fits && !await isOld(host)) return { host, chosen: name };
  }
  return { ...best, isOld: true };
}
