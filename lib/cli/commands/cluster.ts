// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";
import { YES_FLAG } from "./common.ts";

export const CLUSTER_COMMANDS: readonly Command[] = [
  {
    path: ["cluster", "status"],
    summary: "Show the state of the cluster on one page",
    description:
      "Shows hosts and VMs by state, free capacity, running operations, problems, and hosts with an " +
      "earlier version or the prototype, which ignore some of virtxd's records on the shared storage; and how far " +
      "the cluster's authority is replaced, if it is. " +
      "Exits with 1 if a host has failed or does not answer, if its virtxd, libvirt or storage is " +
      "away, or if hosts use different storages.",
    examples: [
      { command: "virtx cluster status", summary: "The whole cluster" },
      { command: "virtx cluster status -o json", summary: "For monitoring" },
    ],
    load: () => import("../run/cluster_status.ts"),
  },
  {
    path: ["cluster", "verify"],
    summary: "Compare the views of all hosts",
    description:
      "Asks each active host directly for its lists of hosts and VMs and for its storage, and shows " +
      "the differences. What changed in the meantime is checked again. Exits with 1 if the hosts " +
      "disagree, if a host cannot be asked, or if one reports a problem, for example that two hosts " +
      "have the same VM.",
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
    load: () => import("../run/cluster_verify.ts"),
  },
  {
    path: ["cluster", "backup"],
    summary: "Save what a secure cluster cannot make again if its first host is lost",
    description:
      "For root on the host that began the cluster. The file has the cluster's authority, the keys of Serf and " +
      "the list of who has access, encrypted with a passphrase, which is read from standard input or asked for. " +
      "virtxd init --restore uses it on another host.",
    arguments: [{ name: "file", summary: "A new file, or - for standard output", kind: "file" }],
    examples: [{ command: "virtx cluster backup cluster.backup", summary: "Asks for a passphrase" }],
    load: () => import("../run/cluster_backup.ts"),
  },
  {
    path: ["cluster", "secure"],
    summary: "Make an insecure cluster a secure one",
    description:
      "For root on a host of a cluster that runs with --insecure. That host becomes the first one of the secure " +
      "cluster. All hosts are examined first, and then change together while VMs keep running. If one cannot, all " +
      "become what they were. Hosts of the prototype have to leave before.",
    flags: [YES_FLAG],
    examples: [{ command: "virtx cluster secure", summary: "After virtxd was upgraded on all hosts" }],
    load: () => import("../run/cluster_secure.ts"),
  },
  {
    path: ["cluster", "rekey"],
    summary: "Replace the key that encrypts what hosts tell each other by Serf",
    description:
      "For a secure cluster. This happens by itself after a host was removed. All hosts have to be active.",
    examples: [{ command: "virtx cluster rekey", summary: "Every host gets a new key" }],
    load: () => import("../run/cluster_rekey.ts"),
  },
  {
    path: ["cluster", "recertify"],
    summary: "Replace the authority of a secure cluster, and the certificates of all hosts",
    description:
      "Nobody has to do this, unless somebody may have got the authority's key. VMs and requests go on meanwhile. " +
      "The hosts trust the new authority as well, then get certificates of it, and in the end forget the old one. A " +
      "host that is away is waited for, until it is back or removed; virtx cluster status names it. People and " +
      "programs elsewhere have a week to learn the new authority, which virtx does by itself.",
    flags: [
      {
        name: "now",
        summary: "Do not wait a week; who has not learnt the new authority has to log in again",
      },
    ],
    examples: [
      { command: "virtx cluster recertify", summary: "Begin, or see when the new authority is used" },
      { command: "virtx cluster recertify --now", summary: "Also if it has begun without this" },
    ],
    load: () => import("../run/cluster_recertify.ts"),
  },
];

export const EVENT_COMMANDS: readonly Command[] = [
  {
    path: ["event", "tail"],
    summary: "Follow the changes in the cluster",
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
