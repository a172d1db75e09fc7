// SPDX-License-Identifier: GPL-2.0-or-later
import { hasPinnedTpm } from "../../../../domain_xml/copies/left_behind.ts";
import { needsInXml, platformNeedsInXml } from "../../../../domain_xml/checks/needs.ts";
import { parsePlatform } from "../../../../domain_xml/platform.ts";
import { showDomain } from "../../../../domain_xml/show.ts";
import { localVariables } from "../../../../domain_xml/copies/variables.ts";
import { watchdogDelayS, whyNoResetInTime } from "../../../../lease/watchdog.ts";
import { diskRef } from "../../../../model/storage/disk_ref.ts";
import { NetType } from "../../../../model/enums.ts";
import { errorMessage, VirtxError } from "../../../../model/error.ts";
import type { OwnerPolicy } from "../../../../model/cluster/ha.ts";
import { isKeptNet } from "../../../../model/definition/kept.ts";
import { mayStartWithout, parseNeed } from "../../../../model/definition/needs.ts";
import { allDisks } from "../../../../model/vm.ts";
import { isSharedDisk } from "../../../../vm/leases/lease_plan.ts";
import { type HaParts, hostName, vmName } from "./parts.ts";
import { readStreams } from "../../../../domain_xml/copies/streams.ts";
import { onStorage } from "../../../../posix/storage_error.ts";
import { mention, type MessageLike, msg, safe } from "../../../../model/message.ts";
import { networkName } from "../../../../placement/from_inventory.ts";
import { hardwareNeedsInXml } from "../../../../domain_xml/checks/hardware_needs.ts";

/**
 * Why no other host may restart a VM of this host, each with what to do about it. Another host could not
 * start all of it, or could not be sure that it has ended here.
 * @param options.wasFit whether other hosts could restart it until now
 * @throws VirtxError unavailable: sanlock does not answer
 */
export async function unfitness(
  parts: HaParts,
  { uuid, xml }: { readonly uuid: string; readonly xml: string },
  policy: OwnerPolicy,
  { resetDelayS = watchdogDelayS, wasFit = false } = {},
): Promise<MessageLike[]> {
  if (policy.class === "home") return [];
  const here = msg`host ${hostName(parts, parts.self)}`;
  const reasons: MessageLike[] = [];
  const noReset = !policy.acceptsNoWatchdog &&
    whyNoResetInTime(await resetDelayS(), parts.storage.leases.member?.timing.fireTimeoutS);
  if (noReset) {
    reasons.push(
      msg`sanlock on ${here} ${safe(noReset)}, so the VM could run twice if sanlock is killed (set one up,
        see virtxd doctor, or pass --accept-no-watchdog)`,
    );
  }
  // A LUN that this host has lost shows no world-wide name any more. That is when the VM needs another host.
  const isLost = (path: string) =>
    wasFit && diskRef(path).medium === "block" && !parts.storage.paths.identifyDevice(path);
  const local = diskPaths(uuid, xml).filter((path) => !isSharedDisk(path, parts.storage) && !isLost(path));
  for (const path of local) reasons.push(msg`its disk "${path}" is on ${here} only (move it to /vms/ds)`);
  // The kernel of a host that was cut off writes its cache later, when another guest has the disk.
  for (const { path, cache } of allDisks(showDomain(uuid, xml).def)) {
    if (cache === "writeback") {
      reasons.push(msg`${here} caches writes to its disk "${path}" (set cache=none)`);
    }
  }
  const variables = localVariables(xml);
  if (variables !== undefined) {
    const command = msg`[virtx vm modernize ${mention.vm(vmName(parts, uuid), uuid)}]`;
    reasons.push(msg`its UEFI variables are on ${here} only (stop it, and move them with ${command})`);
  }
  if (hasPinnedTpm(xml)) reasons.push(msg`the state of its TPM is on ${here} only (pass --class home)`);
  for (const what of parsePlatform(xml).bound) reasons.push(msg`it has ${safe(what)} (pass --class home)`);
  return reasons;
}

/** What this host lacks to start a VM of another one: disks, networks, objects of libvirt, or equipment. */
export async function lacking(
  { storage, monitor, hypervisor, equipment }: HaParts,
  { uuid, xml }: { readonly uuid: string; readonly xml: string },
): Promise<string | undefined> {
  const { objects, networkDisks, volumes } = parsePlatform(xml);
  try {
    for (const { name, nettype } of showDomain(uuid, xml).def.nets.filter((net) => !isKeptNet(net))) {
      if (nettype === NetType.network) {
        if (!(await hypervisor.activeNetworks()).includes(name)) return `it has no active network "${name}"`;
      } else if (!monitor.hasBridge(name, { orSwitch: true })) {
        return `it has no ${networkName({ name, nettype })}`;
      }
    }
    for (const object of objects) await hypervisor.requireObject(object);
    // A login to an iSCSI target is left to the start: repeated every few seconds, it would flood the target.
    const isSeen = (path: string) =>
      diskRef(path).access !== "login" && !networkDisks.includes(path) && !volumes.has(path);
    for (const path of diskPaths(uuid, xml).filter(isSeen)) {
      await storage.disks.identify(path, { atGlance: true });
    }
    for (const stream of readStreams(xml).streams) {
      await onStorage(
        msg`it cannot read disk "${stream.path}"`,
        async () => (await storage.streamFiles()).bases(stream),
      );
    }
    const [hardware] = await hypervisor.offers.lacks(hardwareNeedsInXml(xml));
    if (hardware) return `it does not have ${hardware.what}`;
    const needs = [...needsInXml(xml), ...platformNeedsInXml(xml)]
      .filter((need) => !mayStartWithout(need) && parseNeed(need).kind !== "machine");
    return (await equipment.lacks(needs, uuid))[0]?.message ?? (await hypervisor.schema.fit(xml)).refusal;
  } catch (error) {
    if (error instanceof VirtxError) return errorMessage(error);
    throw error;
  }
}

function diskPaths(uuid: string, xml: string): readonly string[] {
  return allDisks(showDomain(uuid, xml).def).map(({ path }) => path).filter((path) => path !== "");
}
