// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Command, Flag } from "../core/command.ts";

const NODE: readonly Argument[] = [
  { name: "portal", summary: "host[:port]", kind: "word" },
  { name: "target", summary: "The name of the target", kind: "word" },
];
const HOSTS: Flag = {
  name: "host",
  value: "<host>",
  kind: "host",
  repeat: true,
  summary: "Only on this host",
};
const EXAMPLE = "10.0.0.5 iqn.2026-01.com.example:disks";

const load = (verb: "login" | "rescan" | "logout") => async () =>
  (await import("../run/storage/storage_iscsi_session.ts")).sessionCommand(verb);

export const ISCSI_SESSION_COMMANDS: readonly Command[] = [
  {
    path: ["storage", "iscsi", "login"],
    safety: "harmless",
    summary: "Log all hosts in to an iSCSI target (kernel initiator)",
    description:
      "Its LUNs then are block devices of the hosts, also after a boot; virtx storage allow gives them to " +
      "VMs. The hosts need open-iscsi. For multipath, log in at each portal. Disks with an iscsi:// path need " +
      "no login, since QEMU does that itself.",
    arguments: NODE,
    flags: [HOSTS],
    examples: [{ command: `virtx storage iscsi login ${EXAMPLE}`, summary: "On all hosts" }],
    load: load("login"),
  },
  {
    path: ["storage", "iscsi", "rescan"],
    safety: "harmless",
    summary: "Rescan iSCSI sessions on all hosts for new and resized LUNs",
    flags: [HOSTS],
    examples: [{ command: "virtx storage iscsi rescan", summary: "After a LUN was added or enlarged" }],
    load: load("rescan"),
  },
  {
    path: ["storage", "iscsi", "logout"],
    summary: "Log all hosts out of an iSCSI target",
    description: "A host refuses while it or one of its VMs has a LUN of the target, even if the VM is off.",
    arguments: NODE,
    flags: [HOSTS],
    examples: [{ command: `virtx storage iscsi logout ${EXAMPLE} --host virt2`, summary: "On one host" }],
    load: load("logout"),
  },
];
