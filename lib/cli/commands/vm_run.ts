// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command, Flag } from "../core/command.ts";
import { FORCE_AFTER_FLAG, FORCE_FLAG, SELECTOR_FLAG, VM, VMS, WAIT_FLAGS, YES_FLAG } from "./common.ts";
import { CHECK_FLAG } from "./dry_run.ts";

const PARALLEL: Flag = {
  name: "parallel",
  value: "<number>",
  summary: "How many to handle concurrently (default: 8)",
};

const BULK: readonly Flag[] = [SELECTOR_FLAG, PARALLEL];

/** The selector without -l, which is --live here, as in the prototype's client. */
const { short: _short, ...MIGRATE_SELECTOR } = SELECTOR_FLAG;

/** Commands that run, stop and move VMs. */
export const VM_RUN_COMMANDS: readonly Command[] = [
  {
    path: ["vm", "start"],
    destinationFlag: "host",
    everyday: true,
    safety: "harmless",
    summary: "Start VMs",
    description:
      "A VM starts on its host. If that host is in maintenance, lacks the memory, or is forbidden by the " +
      "VM's rules, the VM first moves to the best other one; see placement explain. Several VMs start by their " +
      "--start-order, each after the --start-delay of those before it.",
    arguments: [VMS],
    flags: [
      {
        name: "host",
        value: "<host>",
        kind: "host",
        summary: "Start them on this host, and move them there if needed",
      },
      {
        name: "boot",
        value: "<device>",
        choices: ["cdrom", "network"],
        summary: "Boot from cdrom or network this once; the guest is powered off when it reboots",
      },
      {
        name: "user-data",
        value: "<file>",
        kind: "file",
        summary: "cloud-init user-data for the guest",
      },
      { name: "meta-data", value: "<file>", kind: "file", summary: "cloud-init meta-data" },
      { name: "network-config", value: "<file>", kind: "file", summary: "cloud-init network-config" },
      { name: "ignore-memory", summary: "Start them even if no host has the memory (admin)" },
      ...BULK,
      ...WAIT_FLAGS,
      { name: "dry-run", summary: "Only list the selected VMs, and what would refuse their start" },
      CHECK_FLAG,
    ],
    examples: [
      { command: "virtx vm start web1", summary: "Start web1" },
      {
        command: "virtx vm start --selector name=web,state=poweroff",
        summary: "Every VM that is off and has web in its name",
      },
      { command: "virtx vm start web2 --user-data user-data.yaml", summary: "With a cloud-init file" },
    ],
    load: () => import("../run/vm/vm_start.ts"),
  },
  {
    path: ["vm", "stop"],
    everyday: true,
    synonyms: ["vm shutdown"],
    summary: "Shut VMs down",
    description:
      "Asks the guest to shut down, by its agent and its power button (ACPI), and waits until it is off. A " +
      "guest may ignore that: --timeout limits the wait, --force-after kills the guest then, and --force " +
      "stops it without asking. Several VMs stop in the reverse of their --start-order.",
    arguments: [VMS],
    flags: [
      FORCE_AFTER_FLAG,
      FORCE_FLAG,
      ...BULK,
      ...WAIT_FLAGS,
    ],
    examples: [
      { command: "virtx vm stop web1", summary: "Shut web1 down" },
      { command: "virtx vm stop web1 web2 --timeout 60s", summary: "Wait for at most one minute" },
      { command: "virtx vm stop web1 --force", summary: "Without asking the guest" },
    ],
    load: () => import("../run/vm/vm_stop.ts"),
  },
  {
    path: ["vm", "restart"],
    everyday: true,
    summary: "Shut VMs down and start them again",
    description:
      "The VM's host first checks that it can start, and then does both steps without this client. " +
      "Pending changes take effect. If the guest has not shut down after an hour, the restart fails. " +
      "vm stop cancels it.",
    arguments: [VMS],
    flags: [
      FORCE_AFTER_FLAG,
      FORCE_FLAG,
      ...BULK,
      { name: "dry-run", summary: "Only list the selected VMs, and check that they can start" },
      ...WAIT_FLAGS,
    ],
    examples: [
      {
        command: "virtx vm restart web1 --force-after 2m",
        summary: "Give the guest two minutes to shut down",
      },
      { command: "virtx vm restart web1 --force", summary: "Without asking the guest" },
    ],
    load: () => import("../run/vm/vm_restart.ts"),
  },
  {
    path: ["vm", "kill"],
    safety: "confirming",
    summary: "Stop VMs at once, like a power failure",
    description: "Sends SIGKILL to QEMU. Data that the guest has not written to its disks yet is lost.",
    arguments: [VMS],
    flags: [...BULK, YES_FLAG],
    examples: [{ command: "virtx vm kill web1 --yes", summary: "Stop web1 now" }],
    load: () => import("../run/vm/vm_kill.ts"),
  },
  {
    path: ["vm", "dump"],
    safety: "harmless",
    summary: "Dump a guest's memory to a file on its host",
    description:
      "The guest is paused meanwhile. The file is an ELF core for crash or gdb, in /var/lib/virtxd/dumps. It has " +
      "the keys and passwords of the guest, and stays until root deletes it. If virtxd ends meanwhile, the " +
      "guest stays paused until vm resume.",
    arguments: [VM],
    flags: WAIT_FLAGS,
    examples: [{ command: "virtx vm dump web1", summary: "Before you reset a guest that hangs" }],
    load: () => import("../run/vm/vm_dump.ts"),
  },
  {
    path: ["vm", "reset"],
    safety: "confirming",
    summary: "Reset VMs at once, like their reset button",
    description:
      "Data that the guest has not written to its disks yet is lost. vm restart asks the guest first.",
    arguments: [VMS],
    flags: [
      {
        name: "nmi",
        summary: "Send a non-maskable interrupt instead, at which a guest may write a crash dump",
      },
      ...BULK,
      YES_FLAG,
    ],
    examples: [{ command: "virtx vm reset web1 --yes", summary: "web1 boots again now" }],
    load: () => import("../run/vm/vm_reset.ts"),
  },
  {
    path: ["vm", "send-key"],
    summary: "Send keystrokes to a VM",
    arguments: [VM, {
      name: "keys",
      summary: "Keys of a US keyboard, one press after the other: enter, f2, ctrl-alt-del, alt-sysrq-s",
      kind: "word",
      many: true,
    }],
    examples: [{ command: "virtx vm send-key web1 ctrl-alt-f2", summary: "Show its second terminal" }],
    load: () => import("../run/vm/vm_send_key.ts"),
  },
  {
    path: ["vm", "pause"],
    summary: "Pause VMs; their memory is kept",
    description: "A guest that an I/O error has paused is not resumed automatically after this.",
    arguments: [VMS],
    flags: BULK,
    examples: [{ command: "virtx vm pause web1", summary: "Pause web1" }],
    load: () => import("../run/vm/vm_pause.ts"),
  },
  {
    path: ["vm", "resume"],
    safety: "harmless",
    summary: "Resume paused VMs",
    arguments: [VMS],
    flags: BULK,
    examples: [{ command: "virtx vm resume web1", summary: "Resume web1" }],
    load: () => import("../run/vm/vm_resume.ts"),
  },
  {
    path: ["vm", "rescan"],
    safety: "harmless",
    summary: "Notify a running VM that its LUNs were resized",
    description:
      "First enlarge the LUN on its storage system. This works for iSCSI disks, and for block devices " +
      "whose new size the host's kernel knows. The guest then has to enlarge its partitions and file systems.",
    arguments: [VM],
    examples: [{ command: "virtx vm rescan db1", summary: "db1 sees the present size of its LUNs" }],
    load: () => import("../run/vm/vm_rescan.ts"),
  },
  {
    path: ["vm", "migrate"],
    destinationFlag: "host",
    everyday: true,
    safety: "harmless",
    summary: "Migrate VMs to another host",
    description: "A running VM keeps running while it moves (live migration). For a stopped VM, only the " +
      "definition moves. Without --host, the best suitable host is chosen. --dry-run shows the answer " +
      "of each host, and exits with 1 if none can take the VM. Ctrl-C asks whether to cancel.\n\nWith " +
      "--copy-disks, a VM migrates with its local disks. That takes as long as sending their " +
      "data, and what the guest writes meanwhile. --bandwidth then limits each disk, too. The VM cannot " +
      "be changed meanwhile, and the old files go into the trash.\n\nAn openSUSE/virtx host cannot be " +
      "checked completely; the dry run shows the rest as warnings. Such a host is only chosen if you " +
      "name it, or if no other host can take the VM.\n\nThe libvirt daemons of the hosts must be able to " +
      "connect to each other: on port 16514 (without certificates, after virtxd --insecure: 16509), " +
      "and on ports 49152 to 49215 for the memory of VMs. virtxd doctor reports what is missing.",
    arguments: [VMS],
    flags: [
      { name: "host", value: "<host>", kind: "host", summary: "The target (default: the best host)" },
      { name: "live", short: "l", summary: "Only if it is running" },
      { name: "cold", summary: "Only if it is off" },
      { name: "deadline", value: "<time>", summary: "The time limit for sending the memory" },
      {
        name: "converge",
        value: "<measures>",
        summary:
          "Measures if the guest writes faster than its memory can be sent, separated by commas: downtime " +
          "(a longer pause at the end), throttle (slow the guest down), postcopy, giveup (default: " +
          "downtime,throttle)",
      },
      { name: "bandwidth", value: "<size>", summary: "The maximum bandwidth per second: 100MiB" },
      {
        name: "connections",
        value: "<number>",
        summary: "The number of parallel connections for the memory",
      },
      { name: "ignore-memory", summary: "Accept a target that lacks the memory (admin)" },
      { name: "copy-disks", summary: "Also migrate disks in local pools" },
      { name: "abort", summary: "Abort the current migration" },
      { name: "dry-run", summary: "Only show which hosts could take it, and why others cannot" },
      MIGRATE_SELECTOR,
      { ...PARALLEL, summary: "Concurrent migrations (default: 2)" },
      ...WAIT_FLAGS,
    ],
    examples: [
      { command: "virtx vm migrate web1 --dry-run", summary: "Where could it move?" },
      { command: "virtx vm migrate web1 --host virt2", summary: "Move it to virt2" },
      {
        command: "virtx vm migrate --selector host=virt1 --deadline 5m",
        summary: "Migrate every VM off virt1",
      },
    ],
    load: () => import("../run/vm/vm_migrate.ts"),
  },
  {
    path: ["vm", "console"],
    everyday: true,
    safety: "harmless",
    summary: "Use the serial console of a VM",
    description:
      "Connects your terminal to the guest's serial console, on whichever host the VM is. ^] (Ctrl and " +
      "]) closes it. Only one user at a time can have a console; --force takes it over. If the " +
      "connection breaks or the VM moves, the client reconnects by itself. Without a terminal, " +
      "standard input goes to the guest, and its output to standard output, until the guest stops.\n\n" +
      "A serial line does not know the size of your terminal. If full-screen programs look wrong, run " +
      "this in the guest: stty rows 50 columns 160. A Linux guest uses the console if its kernel has " +
      "the parameter console=ttyS0.",
    arguments: [VM],
    flags: [
      { name: "force", short: "f", summary: "Take the console over from its current user" },
      {
        name: "escape",
        short: "e",
        value: "<key>",
        summary: "The key that closes it, such as ^a for Ctrl-A, or none (default: ^])",
      },
      {
        name: "log",
        summary: "Only print the last 256 KiB of its output on its current host, even if it is off",
      },
    ],
    examples: [
      { command: "virtx vm console web1", summary: "Log in to web1; ^] closes the console" },
      { command: "virtx vm console web1 --force", summary: "Take it over from its current user" },
      { command: "virtx vm console web1 --log", summary: "Read its boot messages afterwards" },
    ],
    load: () => import("../run/vm/vm_console.ts"),
  },
  {
    path: ["vm", "screen"],
    synonyms: ["vm vnc"],
    safety: "harmless",
    summary: "Forward a VM's VNC console to a local port",
    description:
      "Prints the address, and passes viewers on to the VM's host until Ctrl-C. Only programs of your own " +
      "user on this machine get in, and they need no password. Several viewers share the console. If the " +
      "VM moves or is restarted, a viewer has to connect again; the port stays.",
    arguments: [VM],
    flags: [
      { name: "port", value: "<number>", summary: "The port of 127.0.0.1 (default: a free one)" },
      { name: "view-only", summary: "Keys and pointer do not reach the guest" },
    ],
    examples: [{ command: "virtx vm screen web1 --port 5901", summary: "Then run: vncviewer localhost:1" }],
    load: () => import("../run/vm/vm_screen.ts"),
  },
  {
    path: ["vm", "screenshot"],
    safety: "harmless",
    summary: "Save a screenshot of a VM",
    arguments: [VM, { name: "file", summary: "A new PNG file, or - for standard output", kind: "file" }],
    examples: [{ command: "virtx vm screenshot web1 web1.png", summary: "See why web1 does not boot" }],
    load: () => import("../run/vm/vm_screenshot.ts"),
  },
];
