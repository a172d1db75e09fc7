// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command, Flag } from "../core/command.ts";
import { VM } from "./common.ts";

const USER: Flag = {
  name: "user",
  short: "u",
  value: "<name>",
  summary: "The account in the guest (default: the VM's cloud-init user, or root)",
};
const NEEDS_AGENT = "qemu-guest-agent must run in the guest.";

/** Commands that reach into running guests. */
export const VM_GUEST_COMMANDS: readonly Command[] = [
  {
    path: ["vm", "guest", "get"],
    safety: "harmless",
    summary: "Show the addresses, OS, users and file systems of a guest",
    description:
      "qemu-guest-agent in the guest reports them. Without it, you see the addresses that the host has " +
      "seen. Whoever controls the guest decides what it reports.",
    arguments: [VM],
    examples: [{ command: "virtx vm guest get web1", summary: "Query the guest agent of web1" }],
    load: () => import("../run/vm/vm_guest_get.ts"),
  },
  {
    path: ["vm", "guest", "password"],
    summary: "Set a password in a guest",
    description:
      `Reads it from the terminal, or from standard input. It is neither stored nor logged. ${NEEDS_AGENT}`,
    arguments: [VM],
    flags: [USER, {
      name: "file",
      short: "f",
      value: "<file>",
      kind: "file",
      summary: "Read it from this file",
    }],
    examples: [{ command: "virtx vm guest password web1 --user root", summary: "Get back into web1" }],
    load: () => import("../run/vm/vm_guest_password.ts"),
  },
  {
    path: ["vm", "guest", "ssh-key"],
    summary: "Add public SSH keys to an account in a guest, or remove them",
    description: NEEDS_AGENT,
    arguments: [VM, { name: "file", summary: "The keys, one in each line; -: standard input", kind: "file" }],
    flags: [USER, { name: "remove", summary: "Remove them" }],
    examples: [{
      command: "virtx vm guest ssh-key web1 ~/.ssh/id_ed25519.pub",
      summary: "Let yourself in",
    }],
    load: () => import("../run/vm/vm_guest_ssh_key.ts"),
  },
  {
    path: ["vm", "guest", "set-time"],
    safety: "harmless",
    summary: "Set the clock of a guest to that of its host",
    description: `A guest's clock is behind after a long pause. ${NEEDS_AGENT}`,
    arguments: [VM],
    examples: [{ command: "virtx vm guest set-time web1", summary: "After web1 was paused" }],
    load: () => import("../run/vm/vm_guest_set_time.ts"),
  },
  {
    path: ["vm", "guest", "trim"],
    safety: "harmless",
    summary: "Trim a guest's file systems to reclaim storage space",
    description: `This only works for disks with discard=yes. ${NEEDS_AGENT}`,
    arguments: [VM],
    examples: [{ command: "virtx vm guest trim web1", summary: "After much was deleted in web1" }],
    load: () => import("../run/vm/vm_guest_trim.ts"),
  },
];
