// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../../../cli/core/command.ts";
import { HOST, YES_FLAG } from "../../../cli/commands/common.ts";
import { LUN } from "../../../cli/commands/storage.ts";

/** The commands below `virtx host` that prove that a host is dead. */
export const FENCING_COMMANDS: readonly Command[] = [
  {
    path: ["host", "confirm-dead"],
    safety: "confirming",
    summary: "Confirm that a host is powered off (manual fencing)",
    description:
      "Its leases become free at once, so its VMs need not wait until they expire. Those with high " +
      "availability start on other hosts. Make sure that the host is off, not only frozen or cut off: if " +
      "its guests are still running, two writers corrupt their disks.\n\n" +
      "The confirmation is refused while the host answers or renews its leases, and lapses when the host " +
      "comes back. The audit log records it.",
    arguments: [HOST],
    flags: [YES_FLAG],
    examples: [{
      command: "virtx host confirm-dead virt2",
      summary: "After you have cut the power of virt2",
    }],
    load: () => import("./host_confirm_dead.ts"),
  },
  {
    path: ["host", "fence", "set"],
    derives: {
      verbs: ["create", "update", "get"],
      what: "fence device",
      missing: "not_found",
      replaces: true,
    },
    summary: "Configure a host's fence device",
    description:
      "A fence device is the management controller of a host (iDRAC, iLO, XClarity, any BMC). When it says " +
      "that the host is off, the host's VMs start elsewhere without waiting for their leases. The power " +
      "is only cut if a host with such VMs neither answers nor renews its leases.\n\n" +
      "Asks for the password, or reads it from standard input or a file. Nobody can read it back. The " +
      "device is queried at once, and must report the host's UUID. Without --fingerprint or --ca, the " +
      "refusal shows the fingerprint of a Redfish device. IPMI needs ipmitool on all hosts.\n\n" +
      "With /vms on CephFS, an RBD pool of the same Ceph can be the device. It blocklists a host that has " +
      "gone silent. The user is then a Ceph user with mds 'allow *', and the password is its key.",
    arguments: [HOST, {
      name: "address",
      summary: "redfish://HOST[:PORT] or ipmi://HOST[:PORT], or rbd://POOL",
      kind: "word",
    }],
    flags: [
      {
        name: "user",
        value: "<name>",
        summary: "A BMC user with operator rights, or a Ceph user (required)",
      },
      { name: "file", value: "<file>", kind: "file", summary: "Read the password from this file" },
      { name: "fingerprint", value: "<sha256>", summary: "Redfish: trust the certificate with this SHA-256" },
      { name: "ca", value: "<file>", kind: "file", summary: "Redfish: trust certificates signed by this CA" },
      {
        name: "system",
        value: "<uuid>",
        summary: "What dmidecode -s system-uuid shows on the host, if libvirt has another UUID for it",
      },
      { name: "power-on", summary: "Power the host on again after fencing" },
    ],
    examples: [
      {
        command: "virtx host fence set virt2 redfish://bmc2.example.org --user virtx --ca ca.pem --power-on",
        summary: "By Redfish",
      },
      { command: "virtx host fence set virt2 ipmi://192.0.2.12 --user virtx", summary: "By IPMI" },
    ],
    load: () => import("./host_fence_set.ts"),
  },
  {
    path: ["host", "fence", "list"],
    summary: "List the fence devices",
    examples: [{ command: "virtx host fence list", summary: "All of them, without their passwords" }],
    load: () => import("./host_fence_list.ts"),
  },
  {
    path: ["host", "fence", "test"],
    safety: "harmless",
    summary: "Check that the other hosts can use a host's fence device",
    description:
      "Each other active host asks the device for the machine's UUID and the state of its power. " +
      "Nothing is switched.",
    arguments: [{ ...HOST, optional: true, summary: "Only the device of this host" }],
    examples: [{ command: "virtx host fence test virt2", summary: "The device of virt2" }],
    load: () => import("./host_fence_check.ts"),
  },
  {
    path: ["host", "fence", "remove"],
    summary: "Remove a host's fence device",
    arguments: [HOST],
    examples: [{ command: "virtx host fence remove virt2", summary: "Its VMs wait for their leases again" }],
    load: () => import("./host_fence_remove.ts"),
  },
];

export const STORAGE_FENCE_COMMAND: Command = {
  path: ["storage", "fence"],
  summary: "Fence a LUN with SCSI reservations, so that only its guest's host can write",
  description:
    "This uses persistent reservations, and works from the next start of the VM on. It stops a host that " +
    "was frozen while another one took its VM over. It is not for LUNs that guests share or reserve themselves.",
  arguments: [LUN, { name: "state", summary: "on or off", kind: "word", choices: ["on", "off"] }],
  examples: [{ command: "virtx storage fence 600a098038303053 on", summary: "Beside the lease" }],
  load: () => import("./storage_fence.ts"),
};
