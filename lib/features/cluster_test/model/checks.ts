// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClusterTestCheck } from "../../../model/api.gen.ts";
import type { VirtxError } from "../../../model/error.ts";
import { type MessageLike, msg } from "../../../model/message.ts";

export const DEFAULT_PARALLEL = 4;
export const PARALLEL_MAX = 64;

export const CHECK_NAMES = [
  "host",
  "storage",
  "network",
  "fence",
  "image",
  "start",
  "snapshot",
  "backup",
  "restore",
  "migrate",
  "cleanup",
] as const;

/** What is checked, and where. */
export type Subject = Pick<ClusterTestCheck, "check" | "host" | "target">;

/** What to do about a failed check. */
export function remedyFor({ check, host, target }: Subject, error?: Pick<VirtxError, "code">): MessageLike {
  const doctor = `run virtxd doctor on ${host || "each host"}`;
  if (error?.code === "no_space") {
    return msg`Free some space in that pool: [virtx storage files] shows what takes it`;
  }
  switch (check) {
    case "host":
      return msg`Start ${host} and its services, or ${doctor}. If it is gone for good:
        [virtx host remove ${host}]`;
    case "storage":
      return msg`Make ${target} available and writable for root. If it is shared, all hosts need the same
        storage. For details: [virtx storage get ${target}]`;
    case "network":
      return msg`Check the uplinks, VLANs and MTU of the hosts and switches, and open UDP port 4789 for
        an overlay. Then: [virtx network check ${target}]`;
    case "fence":
      return msg`Correct the BMC's address or login with [virtx host fence set ${host}], and let all
        hosts reach it`;
    case "image":
      return "Make /vms writable for root, and install qemu-img: virtxd doctor shows what is missing";
    case "start":
      return `Check that QEMU may write to ${target}, and ${doctor}. QEMU logs to /var/log/libvirt/qemu`;
    case "snapshot":
    case "backup":
    case "restore":
      return `Check the free space and mount options of ${target}, look for AppArmor or SELinux denials, and ${doctor}`;
    case "migrate":
      return msg`Open TCP ports 16514 and 49152-49215 between both hosts, and run virtxd doctor on them.
        If their CPUs differ, see [virtx cluster cpu]`;
    case "cleanup":
      return "Repair the host or pool. virtxd then removes the rest by itself";
  }
}
