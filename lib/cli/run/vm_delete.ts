// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { notesIn } from "../../client/operations.ts";
import { poolsIfKnown } from "../../client/pools.ts";
import { requestFor } from "../../client/routes.ts";
import type { VmItem } from "../../client/vms.ts";
import { VirtxError } from "../../model/error.ts";
import { allDisks, ownsStorage } from "../../model/vm.ts";
import { isVolume } from "../../model/volume.ts";
import { isWipedWithVm } from "../../model/wipe.ts";
import { changeEach } from "../changes/bulk.ts";
import { warningOf } from "../changes/change.ts";
import { confirm } from "../changes/prompt.ts";
import { selectVms } from "../changes/select.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { counted, instant, instantOrNull, nameList, span } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";
import { sizeOf } from "../output/units.ts";
import { vmListView } from "../views/vm_list.ts";

const HOUR_MS = 3_600_000;
/** The most VMs whose disks are listed. */
const SHOWN = 5;

/** `vm delete`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const deletestorage = input.flag("storage");
  if (input.flag("now") && !deletestorage) {
    throw new VirtxError("invalid", "--now is about disks: use --storage as well");
  }
  const wipe = input.string("wipe");
  const wiperate = sizeOf(input.string("wipe-rate"), "--wipe-rate");
  if (wipe !== undefined && !deletestorage) {
    throw new VirtxError("invalid", "--wipe is about disks: use --storage as well");
  }
  if (wiperate !== undefined && wipe === undefined) {
    throw new VirtxError("invalid", "--wipe-rate needs --wipe");
  }
  const { cluster, vms, directory: { hostName } } = await selectVms(context, input);
  if (vms.length === 0) return ExitCode.ok;
  if (input.flag("dry-run")) {
    await context.printer.list(vmListView({ hostName, now: context.now() }), vms);
    return ExitCode.ok;
  }
  const now = input.flag("now");
  const yes = input.flag("yes");
  const hosts = deletestorage && (now || !yes) ? [...new Set(vms.map(({ host }) => host))] : [];
  const hours = await hoursOf(cluster, hosts);
  const hasVolumes = deletestorage && !yes && await showDisks(context, cluster, vms, wipe !== undefined);
  const keptHours = now ? 0 : Math.min(...hours.values());
  const question = `Delete ${nameList(vms)}${deletestorage ? disksOf(vms, keptHours) : ""}${
    hasVolumes && keptHours > 0 ? ", except for volumes" : ""
  }${wipe === undefined ? "" : ", and wipe the LUNs permanently"}?`;
  if (!await confirm(context, question, yes)) return ExitCode.refused;
  return await changeEach({ context, input, cluster, vms }, (vm) => ({
    vm,
    title: `Deleting ${vm.name}`,
    ...requestFor("DELETE /vms/{uuid}", {
      uuid: vm.uuid,
      // Earlier versions refuse this field. They have no trash, so the disks are removed at once anyway.
      body: { deletestorage, wipe, wiperate, ...(now && (hours.get(vm.host) ?? 0) > 0 && { now }) },
    }),
    done: (result) => `deleted${trashOf(result)}${warningOf(result)}`,
    details: (result) => ({
      trashuntil: instantOrNull(notesIn(result).trashUntil ?? 0),
    }),
    begun: "deleting",
  }));
}

/**
 * Lists the disks that will be deleted. Returns whether volumes are among them, which the trash does not
 * keep.
 */
async function showDisks(
  { err }: Context,
  cluster: Cluster,
  vms: readonly VmItem[],
  wipes: boolean,
): Promise<boolean> {
  let hasVolumes = false;
  for (const { uuid } of vms.slice(0, SHOWN)) {
    const { def } = await cluster.vm(uuid);
    const disks = allDisks(def).filter((disk) =>
      (ownsStorage(disk) && !disk.readonly) || (wipes && isWipedWithVm(disk))
    );
    for (const { path } of disks) err.line(`  ${sanitize(path)}`);
    hasVolumes ||= disks.some(({ path }) => isVolume(path));
  }
  if (vms.length > SHOWN) err.line(`  and those of ${counted(vms.length - SHOWN, "other VM")}`);
  if (hasVolumes || vms.length <= SHOWN) return hasVolumes;
  const users = (await poolsIfKnown(cluster)).flatMap(({ kind, vms }) => kind === "lvm" ? vms : []);
  return vms.some(({ uuid }) => users.includes(uuid));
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

/** Says until when the disks can be restored, if the result of the deletion has that. */
function trashOf(result: unknown): string {
  const until = notesIn(result).trashUntil;
  return until === undefined ? "" : `; its disks can be restored until ${instant(until)}`;
}
