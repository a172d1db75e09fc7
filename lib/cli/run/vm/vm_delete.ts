// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { notesIn } from "../../../client/operations.ts";
import { ifAnswered } from "../../../client/optional.ts";
import { type BodyOf, requestFor } from "../../../client/routes.ts";
import type { VmItem } from "../../../client/vms.ts";
import { warningIn } from "../../../http/warning_text.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import { VirtxError } from "../../../model/error.ts";
import {
  allDisks,
  type Disk,
  isWritten,
  outlivesVm,
  ownsStorage,
  type StopOptions,
} from "../../../model/vm.ts";
import { isWipedWithVm } from "../../../model/wipe.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { doEach } from "../../changes/bulk.ts";
import { allWarnings, carryOut, type Change } from "../../changes/change.ts";
import { stopFirst, stopOptionsOf } from "../../changes/power.ts";
import { confirm } from "../../changes/prompt.ts";
import { selectVms } from "../../changes/select.ts";
import { trashOf } from "../../changes/update.ts";
import { carryOutUnlessPrototype } from "../../changes/workflow.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { counted, instantOrNull, nameList, span } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { sizeOf } from "../../output/units.ts";
import { vmListView } from "../../views/vm_list.ts";
import { deletionWarning, showWarnings } from "../../changes/preview.ts";
import { checkCode, isPreview, showRefusals } from "../../changes/refusals.ts";

const HOUR_MS = 3_600_000;
/** The most VMs whose disks are listed. */
const SHOWN = 5;
const READS_AT_ONCE = 8;

/** `vm delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const deletestorage = input.flag("storage");
  if (input.flag("now") && !deletestorage) {
    throw new VirtxError("invalid", "--now requires --storage");
  }
  const wipe = input.string("wipe");
  const wiperate = sizeOf(input.string("wipe-rate"), "--wipe-rate");
  if (wipe !== undefined && !deletestorage) {
    throw new VirtxError("invalid", "--wipe requires --storage");
  }
  if (wiperate !== undefined && wipe === undefined) {
    throw new VirtxError("invalid", "--wipe-rate needs --wipe");
  }
  const stops = input.flag("stop") || input.count("force") > 0 || input.string("force-after") !== undefined;
  const stop = stops ? stopOptionsOf(input) : undefined;
  const { cluster, vms, directory: { hostName } } = await selectVms(context, input);
  if (vms.length === 0) return ExitCode.ok;
  const now = input.flag("now");
  const fates = deletestorage || isPreview(input)
    ? await fatesOf(cluster, vms, input)
    : new Map<string, Fate>();
  if (isPreview(input)) {
    const view = vmListView({ hostName, now: context.now() });
    const record = (vm: VmItem) => ({ ...view.record(vm), ...fates.get(vm.uuid) });
    await context.printer.list({ ...view, record }, vms);
    return await tryOut(context, input, vms, fates, {
      deletestorage,
      wipe,
      wiperate,
      stop,
      ...now && { now },
    });
  }
  const yes = input.flag("yes");
  const hosts = deletestorage && (now || !yes) ? [...new Set(vms.map(({ host }) => host))] : [];
  const hours = await hoursOf(cluster, hosts);
  if (deletestorage && !yes) showDisks(context, vms, fates);
  if (!yes) {
    await showWarnings(
      context,
      vms,
      async ({ uuid }) =>
        (await ifAnswered(cluster.vm(uuid)))?.tag &&
        await deletionWarning(cluster, uuid, { deletestorage, now }),
    );
  }
  const keptHours = now ? 0 : Math.min(...hours.values());
  const question = `${stop ? "Stop and delete" : "Delete"} ${nameList(vms)}${
    deletestorage ? disksOf(vms, keptHours) : ""
  }${wipe === undefined ? "" : ", and wipe the LUNs permanently"}?`;
  if (!await confirm(context, question, yes)) return ExitCode.refused;
  const deleting = (vm: VmItem, stop?: StopOptions): Change => ({
    vm,
    title: `Deleting ${vm.name}`,
    ...requestFor("DELETE /vms/{uuid}", {
      uuid: vm.uuid,
      // Without a trash, the disks are removed at once anyway.
      body: { deletestorage, wipe, wiperate, stop, ...(now && (hours.get(vm.host) ?? 0) > 0 && { now }) },
    }),
    done: (result, warning) =>
      `deleted${trashOf(result, "its disks can be restored")}${keptOf(fates.get(vm.uuid))}${
        allWarnings(result, warning).map((text) => `; ${text}`).join("")
      }`,
    details: (result) => ({
      ...fates.has(vm.uuid) && { keptdisks: fates.get(vm.uuid)?.keptdisks },
      trashuntil: instantOrNull(notesIn(result).trashUntil ?? 0),
    }),
    begun: "deleting",
  });
  const changeOf = (vm: VmItem): Change => deleting(vm, OFF.includes(vm.runstate) ? undefined : stop);
  return await doEach({ context, input, cluster, vms, changeOf }, async (vm, options) => {
    if (stop && !OFF.includes(vm.runstate)) {
      const deleted = await carryOutUnlessPrototype(deleting(vm, stop), options);
      if (deleted) return deleted;
      await stopFirst(vm, stop, options, ", so it is not deleted");
    }
    return await carryOut(deleting(vm), options);
  });
}

/** The paths of the disks that go with a VM, and of the writable ones that stay. */
interface Fate {
  readonly deleteddisks: readonly string[];
  readonly keptdisks: readonly string[];
}

/** By UUID. A VM that cannot be read is left out: its deletion reports why. */
async function fatesOf(
  cluster: Cluster,
  vms: readonly VmItem[],
  input: Input,
): Promise<ReadonlyMap<string, Fate>> {
  const fates = new Map<string, Fate>();
  const goes = (disk: Disk) =>
    input.flag("storage") && !outlivesVm(disk) &&
    ((ownsStorage(disk) && !disk.readonly) || (input.flag("wipe") && isWipedWithVm(disk)));
  await forEachConcurrently(READS_AT_ONCE, vms, async ({ uuid }) => {
    const vm = await ifAnswered(cluster.vm(uuid));
    if (vm === undefined) return;
    fates.set(uuid, {
      deleteddisks: allDisks(vm.def).filter(goes).map(({ path }) => path),
      keptdisks: allDisks(vm.def).filter((disk) => isWritten(disk) && !goes(disk)).map(({ path }) => path),
    });
  });
  return fates;
}

/** Lists the disks of a dry run, and asks the hosts whether they could delete the VMs. */
async function tryOut(
  context: Context,
  input: Input,
  vms: readonly VmItem[],
  fates: ReadonlyMap<string, Fate>,
  body: BodyOf<"DELETE /vms/{uuid}">,
): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { quiet } = context.options;
  const isPlain = !body?.deletestorage && !body?.stop;
  const protectedVms = new Set<string>();
  const refusals = await showRefusals(context, vms, async ({ uuid, runstate }, say) => {
    const fate = quiet ? undefined : fates.get(uuid);
    if (fate && body?.stop && !OFF.includes(runstate)) say("would stop its guest");
    for (const path of fate?.deleteddisks ?? []) say(`would delete ${path}`);
    for (const path of fate?.keptdisks ?? []) say(`would keep ${path}`);
    const { tag, def } = await cluster.vm(uuid);
    // A host of the prototype has no tags. It would ignore dry_run and delete the VM.
    if (!tag) return;
    if (def.deletion_protection) protectedVms.add(uuid);
    try {
      const warning = warningIn(
        (await cluster.dryRun(requestFor("DELETE /vms/{uuid}", { uuid, body }))).headers,
      );
      if (warning !== "" && !(quiet && isPlain)) say(warning);
    } catch (error) {
      const losses = isPlain && !quiet ? await deletionWarning(cluster, uuid, body) : undefined;
      if (losses) say(losses);
      throw error;
    }
  });
  if (input.flag("check")) return checkCode(vms, refusals);
  // Scripts use a plain dry run to list the selected VMs, also those that still run.
  return refusals.keys().some((uuid) => !isPlain || protectedVms.has(uuid)) ? ExitCode.refused : ExitCode.ok;
}

/** Lists the disks that will be deleted. */
function showDisks({ err }: Context, vms: readonly VmItem[], fates: ReadonlyMap<string, Fate>): void {
  for (const { uuid } of vms.slice(0, SHOWN)) {
    for (const path of fates.get(uuid)?.deleteddisks ?? []) err.line(`  ${sanitize(path)}`);
  }
  if (vms.length > SHOWN) err.line(`  and those of ${counted(vms.length - SHOWN, "other VM")}`);
}

function keptOf(fate: Fate | undefined): string {
  return fate?.keptdisks.length ? `; these disks are kept: ${fate.keptdisks.join(", ")}` : "";
}

/** Continues the question with the disks, and for how long they can be restored. */
function disksOf(vms: readonly VmItem[], hours: number): string {
  const disks = ` and ${vms.length === 1 ? "its" : "their"} disks, `;
  return disks + (hours > 0 ? `which can be restored for ${span(hours * HOUR_MS)}` : "permanently");
}

/** For how many hours each host keeps deleted disks. 0 if it has no trash or does not answer. */
async function hoursOf(cluster: Cluster, hosts: readonly string[]): Promise<ReadonlyMap<string, number>> {
  const hours = new Map<string, number>();
  await Promise.all(hosts.map(async (host) => {
    try {
      hours.set(host, (await cluster.call("GET /trash", { query: { host } })).hours);
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      hours.set(host, 0);
    }
  }));
  return hours;
}
