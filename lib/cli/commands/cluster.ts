// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";
import { YES_FLAG } from "./common.ts";

export const CLUSTER_COMMANDS: readonly Command[] = [
  {
    path: ["cluster", "status"],
    everyday: true,
    summary: "Show a summary of the cluster's health",
    description:
      "Shows hosts and VMs by state, free capacity, running operations, problems, and hosts with " +
      "openSUSE/virtx, which ignore some of virtxd's records on the shared storage; " +
      "and the progress of a CA rotation. Exits with 1 if a host does not respond, or if any host has a " +
      "problem of severity warning or critical.",
    examples: [
      { command: "virtx cluster status", summary: "The whole cluster" },
      { command: "virtx cluster status -o json", summary: "For monitoring" },
    ],
    load: () => import("../run/cluster/cluster_status.ts"),
  },
  {
    path: ["cluster", "cpu"],
    summary: "Show the best CPU model that all hosts have",
    description:
      "A VM with --cpu-model cluster gets this model, so it can migrate live to any host. Also shows the " +
      "machine types of new VMs. Hosts that are down count until they are removed.",
    examples: [{ command: "virtx cluster cpu", summary: "The common model, and that of each host" }],
    load: () => import("../run/cluster/cluster_cpu.ts"),
  },
  {
    path: ["cluster", "verify"],
    summary: "Compare the views of all hosts",
    description:
      "Asks each active host directly for its lists of hosts and VMs and for its storage, and shows " +
      "the differences. What changed in the meantime is checked again. Exits with 1 if the hosts " +
      "disagree, if a host cannot be asked, or if one reports a conflict, for example that two hosts " +
      "have the same VM. For other problems, use virtx cluster status.",
    flags: [
      {
        name: "addresses",
        value: "<address,…>",
        summary: "The servers to ask: host, host:port or URL (default: the name of each host, port 8080)",
      },
    ],
    examples: [
      {
        command: "virtx cluster verify",
        summary: "Ask every active host",
      },
      {
        command: "virtx cluster verify --addresses virt1,virt2:8080",
        summary: "Compare two hosts",
      },
    ],
    load: () => import("../run/cluster/cluster_verify.ts"),
  },
  {
    path: ["cluster", "backup"],
    summary: "Back up the cluster CA and keys, for disaster recovery",
    description: "Run it as root on a CA holder, see virtx ca status. The file holds the CA, the " +
      "Serf keys and the access list, encrypted with a passphrase, which is read from standard input or " +
      "prompted for. virtxd init --restore uses it on another host.",
    arguments: [{ name: "file", summary: "A new file, or - for standard output", kind: "file" }],
    examples: [{ command: "virtx cluster backup cluster.backup", summary: "Asks for a passphrase" }],
    load: () => import("../run/cluster/cluster_backup.ts"),
  },
  {
    path: ["cluster", "secure"],
    summary: "Convert an insecure cluster to a secure one",
    description:
      "Run it as root on a host of a cluster that runs with --insecure. That host creates the CA. All " +
      "hosts are checked first, then switch together while VMs keep running. If one fails, all roll " +
      "back. openSUSE/virtx hosts must leave first.",
    flags: [YES_FLAG],
    examples: [{ command: "virtx cluster secure", summary: "After virtxd was upgraded on all hosts" }],
    load: () => import("../run/cluster/cluster_secure.ts"),
  },
  {
    path: ["cluster", "rekey"],
    summary: "Rotate the Serf gossip encryption key",
    description:
      "For a secure cluster. This happens automatically after a host was removed. All hosts have to be " +
      "active.",
    examples: [{ command: "virtx cluster rekey", summary: "Every host gets a new key" }],
    load: () => import("../run/cluster/cluster_rekey.ts"),
  },
  {
    path: ["cluster", "recertify"],
    synonyms: ["cluster rotate-ca"],
    summary: "Rotate the cluster CA and all host certificates",
    description:
      "For a CA key that may be compromised. VMs and requests are not interrupted. The hosts first " +
      "trust the new CA too, then get certificates from it, and finally drop the old one. The rotation " +
      "waits for an unreachable host until it returns or is removed; virtx cluster status names it. " +
      "Remote clients have a week to fetch the new CA certificate, which virtx does automatically.",
    flags: [
      {
        name: "now",
        summary: "Do not wait a week; clients without the new CA certificate must log in again",
      },
    ],
    examples: [
      {
        command: "virtx cluster recertify",
        summary: "Start the rotation, or see when the new CA takes over",
      },
      { command: "virtx cluster recertify --now", summary: "Also speeds up a rotation in progress" },
    ],
    load: () => import("../run/cluster/cluster_recertify.ts"),
  },
];

export const EVENT_COMMANDS: readonly Command[] = [
  {
    path: ["event", "tail"],
    safety: "harmless",
    summary: "Follow cluster events",
    description:
      "Prints one line for each change of a host, a VM or an operation, until Ctrl-C. If the server " +
      "fails, another one is asked, and missed changes are reported.",
    flags: [
      {
        name: "type",
        value: "<type>",
        choices: ["host", "vm", "operation", "ha"],
        repeat: true,
        summary: "Only these types",
      },
      { name: "vm", value: "<vm>", kind: "vm", summary: "Only changes of this VM" },
      { name: "count", value: "<number>", summary: "Stop after this many changes" },
    ],
    examples: [
      { command: "virtx event tail --timeout 3s", summary: "For three seconds" },
      {
        command: "virtx event tail --type vm -o json --timeout 3s",
        summary: "Changes of VMs, one line of JSON each",
      },
    ],
    load: () => import("../run/event_tail.ts"),
  },
];
