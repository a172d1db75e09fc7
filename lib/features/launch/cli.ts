// SPDX-License-Identifier: GPL-2.0-or-later
import { VM_DEFINITION_COMMANDS } from "../../cli/commands/vm_definition.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

/** Flags of `vm create` that name another source than an image, or that a launch implies. */
const UNFIT_FLAGS: readonly string[] = ["file", "image", "template", "pool", "start"];

const CREATE_FLAGS = VM_DEFINITION_COMMANDS.find(({ path }) => path[1] === "create")?.flags ?? [];

export const LAUNCH_CLI: CliFeature = {
  commands: [{
    path: ["launch"],
    everyday: true,
    before: "apply",
    safety: "harmless",
    summary: "Create and start a VM from a cloud image, ready for SSH",
    description:
      "Downloads the distribution if needed, creates a network if there is none, starts the VM with your SSH " +
      "key, and waits until you can log in. If you have no key, it creates ~/.ssh/id_ed25519.\n\n" +
      "By default the VM has 2 vCPUs, 2 GiB of memory and a thin disk of 20 GiB or more.",
    arguments: [
      {
        name: "image",
        summary:
          "debian, ubuntu, fedora, almalinux, rocky, opensuse, a release (debian-12), or your own image",
        kind: "image",
      },
      { name: "name", summary: "The VM's name (default: debian1, debian2, …)", kind: "word", optional: true },
    ],
    flags: [
      ...CREATE_FLAGS.filter(({ name }) => !UNFIT_FLAGS.includes(name)),
      { name: "ssh-timeout", value: "<time>", summary: "How long to wait for SSH (default: 10m), or none" },
    ],
    examples: [
      { command: "virtx launch debian", summary: "The current Debian release" },
      {
        command: "virtx launch ubuntu-24.04 db1 --memory 8GiB --disk 100GiB",
        summary: "Choose a release, a name and sizes",
      },
    ],
    load: () => import("./cli/launch.ts"),
  }],
};
