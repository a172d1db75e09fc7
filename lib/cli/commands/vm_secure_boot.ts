// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";
import { SELECTOR_FLAG, VMS, WAIT_FLAGS, YES_FLAG } from "./common.ts";

export const VM_SECURE_BOOT_COMMANDS: readonly Command[] = [
  {
    path: ["vm", "secure-boot", "list"],
    safety: "harmless",
    summary: "Show which VMs lack Microsoft's Secure Boot CAs of 2023",
    description: "An outdated VM refuses boot loaders that are signed only under those CAs. Without a name " +
      "or a selector, all VMs with Secure Boot are listed.",
    arguments: [VMS],
    flags: [SELECTOR_FLAG],
    examples: [{ command: "virtx vm secure-boot list", summary: "Which VMs need the new CAs?" }],
    load: () => import("../run/vm/vm_secure_boot_list.ts"),
  },
  {
    path: ["vm", "secure-boot", "enroll"],
    summary: "Enroll Microsoft's Secure Boot CAs of 2023",
    description: "The VM must be off, and its host needs virt-fw-vars. Boot entries and other keys stay. " +
      "Suspend BitLocker first, or it asks for its recovery key. The old UEFI variables go to the trash.",
    arguments: [VMS],
    flags: [
      { name: "dry-run", summary: "Change nothing: show what would be done" },
      SELECTOR_FLAG,
      YES_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx vm secure-boot enroll web2 --yes", summary: "Without asking" }],
    load: () => import("../run/vm/vm_secure_boot_enroll.ts"),
  },
];
