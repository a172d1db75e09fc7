// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliFeature } from "../../cli/extension/feature.ts";

export const CLUSTER_TEST_CLI: CliFeature = {
  commands: [{
    path: ["cluster", "test"],
    safety: "harmless",
    summary: "Test the hosts and pools with throwaway VMs",
    description:
      "On each host and pool, it starts, backs up, restores, snapshots and migrates a small VM, and compares " +
      "its data after each step. It also checks the storage, the managed networks and the fence devices. " +
      "The exit code is 1 if a check fails.\n\n" +
      "It needs no internet, touches no other VM, and powers no host off. It removes what it has created, also after Ctrl-C.",
    flags: [
      {
        name: "host",
        value: "<host>",
        kind: "host",
        repeat: true,
        summary: "Only this host; a migration needs two",
      },
      { name: "pool", value: "<pool>", kind: "storage", repeat: true, summary: "Only this pool" },
      { name: "parallel", value: "<n>", summary: "Hosts at a time (default: 4)" },
      { name: "cpu-model", value: "<model>", summary: "The CPU model of the VMs (default: host-model)" },
    ],
    examples: [
      { command: "virtx cluster test", summary: "All hosts and pools" },
      {
        command: "virtx cluster test --host virt1 --pool /vms -o json",
        summary: "One of each, for a script",
      },
    ],
    load: () => import("./cli/run.ts"),
  }],
};
