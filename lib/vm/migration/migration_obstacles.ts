// SPDX-License-Identifier: GPL-2.0-or-later
import type { Host } from "../../model/cluster/host.ts";
import { loadWith, usageOf } from "../../placement/ranking.ts";
import type { MigrationObstacle, MigrationVerdict } from "../../model/vm.ts";
import { type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import type { TargetCheck } from "../../wire/migrations.ts";
import { memoryObstacle, residentObstacle } from "../../placement/memory.ts";
import { coded } from "../../model/message_codes.ts";

/**
 * The classes of obstacles to a migration, by codes that never change. Those up to `overloaded` are found
 * without asking the target, the others by the target itself.
 */
export const OBSTACLES = {
  unknown: "there is no such host",
  inactive: "the host is not alive",
  same: "the VM is already there",
  prototype:
    "the host runs openSUSE/virtx, whose libvirt reports only part (soft: it is taken if it is named, or " +
    "if no other can take the VM)",
  address: "the libvirt at the host's address is another host's",
  unreachable: "the host does not answer",
  libvirt: "its libvirt cannot be reached by that of the VM's host",
  ports: "the ports for the memory of guests do not answer (soft: qemu.conf may have others)",
  migration_address: "the host does not have its migration address, or is not reachable there",
  device: "the VM has a device that ties it to its host, or what its host alone keeps of it",
  disk_host: "no lease guards a LUN, and no administrator has named the host for it",
  disk_unseen:
    "a disk is on the network, in a storage pool or on other shared storage, where virtxd does not look (soft)",
  maintenance: "the host is in maintenance",
  cordon: "the host is closed to new VMs",
  tag: "the host lacks a tag that the VM needs",
  affinity: "VMs that it must or should be with are elsewhere (soft if the host is named)",
  anti_affinity: "the host has a VM that it must not or should not be with",
  spread: "the failure domain has VMs of its spread group (soft)",
  unasked: "better hosts were asked instead",
  cpus: "it has fewer CPUs than the VM (soft)",
  overloaded: "the host is busy as it is (soft: it is taken if it is named, or if no other can take the VM)",
  away: "its libvirt is unreachable",
  certificate: "a QEMU has no valid certificate, so that the guest's memory cannot be encrypted",
  rekeying: "GnuTLS on either host limits what one connection can send safely (soft)",
  postcopy_resume: "post-copy is allowed, and its libvirt is known to crash when that is resumed (soft)",
  defined: "a VM with that UUID, or with its name in libvirt, is there already",
  arch: "another architecture",
  domain_type: "it lacks KVM, or another hypervisor",
  machine: "its QEMU lacks the machine type",
  emulator: "QEMU is elsewhere there",
  qemu_version: "its QEMU is older, or known to refuse such guests (soft)",
  firmware: "it lacks the firmware",
  lacking: "its QEMU or libvirt lacks what a device of the VM needs",
  settings: "its libvirt is older, and drops settings that the guest can do without (soft)",
  object: "its libvirt lacks a secret, network filter or storage pool that the VM needs",
  vcpus: "more virtual CPUs than the machine type has there",
  cpu: "its CPU lacks what the guest has been shown, or is from another vendor",
  memory: "too little memory (soft with ignore_memory)",
  hugepages: "too few hugepages",
  equipment: "it lacks pinned CPUs, a CPU feature, pages of 1 GiB, a mapping or a secret, or does not report",
  storage: "its shared storage is another one, or is not there",
  leases: "the host cannot take the VM's leases, or does not say so; or the VM would need one there",
  disk_missing: "a disk is not visible there, or not allowed",
  disk_other: "another file or device has the disk's path there",
  disk_size: "a disk has another size there",
  disk_local: "a disk is in a local pool, and is not to be copied",
  disk_copy: "a local disk cannot be copied there: its pool is missing or full, or its path is taken",
  disk_fence: "the host cannot register with a LUN that is fenced",
  disk_taken: "another VM has the disk",
  network: "a libvirt network is missing or inactive",
  bridge: "a bridge is missing",
} as const;

export type ObstacleCode = keyof typeof OBSTACLES;

/** Collects obstacles. */
export class Obstacles {
  readonly found: MigrationObstacle[] = [];

  /**
   * Adds the obstacle unless the check has passed.
   * @returns `passed`
   */
  require(passed: boolean, code: ObstacleCode, message: MessageLike): boolean {
    if (!passed) this.found.push({ code, ...withFields("message", message) });
    return passed;
  }

  /** Adds a problem that does not prevent an attempt. */
  warn(code: ObstacleCode, message: MessageLike): void {
    this.found.push({ code, ...withFields("message", message), soft: true });
  }
}

/**
 * Why a guest must not move to a CPU of another vendor, if it would. Its kernel has adapted to this one,
 * whatever CPU model it was shown.
 */
export function vendorChange(
  { live, domainType }: Pick<TargetCheck, "live" | "domainType">,
  source: Host | undefined,
  target: Host,
): MessageLike | undefined {
  const from = source?.def.cpuarch.vendor;
  const to = target.def.cpuarch.vendor;
  if (!live || domainType !== "kvm" || !from || !to || from === to) return undefined;
  return msg`its CPU is from ${safe(to)}, and the guest has booted on one from ${safe(from)}; move it while
    it is off`;
}

/**
 * The verdict on a host: from its free capacity, as far as that is known, and the obstacles found otherwise.
 */
export function verdictOf(
  host: Host | undefined,
  uuid: string,
  request: TargetCheck,
  obstacles: Obstacles,
): MigrationVerdict {
  const shortage = host === undefined
    ? {
      code: request.hugepages ? "hugepages" : "memory",
      ...withFields("message", coded("memory_shortage", msg`it has not reported its memory yet`)),
    }
    : memoryObstacle(request, host.resources) ?? residentObstacle(request, host.resources);
  if (shortage) obstacles.found.push(shortage);
  return {
    host: uuid,
    name: host?.def.name ?? uuid,
    fits: obstacles.found.every(({ soft }) => soft),
    obstacles: obstacles.found,
    load: host === undefined ? 0 : loadWith(usageOf(host.resources), request),
  };
}
