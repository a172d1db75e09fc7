// SPDX-License-Identifier: GPL-2.0-or-later
import { paragraph, section } from "../cli/help/layout.ts";
import type { SetupCommand } from "./setup_arguments.ts";

/** What `virtxd init --help` and the like print. */
export function setupHelp(command: SetupCommand): string {
  const [usage, about, examples] = HELP[command];
  return [
    paragraph(about),
    `Usage: ${usage}\n`,
    section("Options", [
      ...command === "leave" || command === "install" ? [] : SETUP_OPTIONS,
      ...command === "install" ? INSTALL_OPTIONS : [],
      ...command === "recover" ? RECOVER_OPTIONS : [],
      ...command === "init" ? [RESTORE] : [],
      ["-h, --help", "Print this."],
    ]),
    section("Examples", examples),
  ].join("\n");
}

const RESTORE = [
  "--restore <file>",
  "If all CA holders are lost: restore the CA from a file of virtx cluster backup.",
] as const;

const INSTALL_OPTIONS = [
  [
    "--web",
    "Serve the web UI, remote clients and replication by HTTPS on port 8080, and print a login link.",
  ],
  ["--address <address>", "The address to serve them at. By default the one towards the default route."],
] as const;

const RECOVER_OPTIONS = [
  ["--restore <file>", "The file of virtx cluster backup. With it, tokens and secrets stay valid."],
  ["-y, --yes", "Do not ask whether the old hosts are gone."],
  ["--start", "The second step: start the VMs that ran, and re-enable HA."],
] as const;

const SETUP_OPTIONS: readonly (readonly [string, string])[] = [
  [
    "--address <address>",
    "The address of this host for the others. By default the one towards the default route.",
  ],
  ["--force", "Add what is missing to an existing /etc/virtxd/virtxd.toml."],
  [
    "--leases",
    "Set up sanlock with a watchdog, so that no VM can run twice. A host that cannot end its VMs in time " +
    "is reset. A host that joins a cluster with leases does this automatically.",
  ],
  ["--no-watchdog", "Like --leases, without a watchdog. Then a VM can run twice after sanlock was killed."],
  [
    "--replace-insecure",
    "Remove --insecure from the settings and the unit of virtxd, and close libvirt's port without passwords. " +
    "virtx cluster secure does that for all hosts.",
  ],
];

const HELP: Readonly<
  Record<SetupCommand, readonly [string, string, readonly (readonly [string, string])[]]>
> = {
  init: [
    "virtxd init [options]",
    "Creates a secure cluster with this host. First it checks everything, and says what to type if " +
    "something is missing. Then it makes the cluster's keys, configures Serf and virtxd, and starts " +
    "both. It can be repeated, and if it fails the host is as before.",
    [
      ["virtxd init", "Create a cluster, and print the command for the next host."],
      ["virtxd init --address 10.0.0.1", "On a host with several addresses."],
      ["virtxd init --restore cluster.backup", "On any other host, if the first one is lost."],
    ],
  ],
  join: [
    "virtxd join [options] <token> <address>",
    "Adds this host to a secure cluster. virtx host invite prints the whole command on a cluster " +
    "member. The token is for one host, within 15 minutes. The command can be repeated, and if it " +
    "fails the host is as before.",
    [
      ["virtxd join vxj_… 10.0.0.1", "Join the cluster of 10.0.0.1."],
      [
        "virtxd join - 10.0.0.1 < token",
        "Read the token from standard input, which keeps it out of the shell's history.",
      ],
    ],
  ],
  recover: [
    "virtxd recover [options]",
    "Disaster recovery: takes over the storage of a cluster whose hosts are all lost: a replica or a " +
    "restored backup, mounted at /vms. It shows what it finds there, refuses while an old host lives, " +
    "and asks you. Then it creates a cluster as virtxd init does, removes the old hosts, and defines " +
    "their VMs on this host. It starts none of them before --start. Both steps can be repeated.",
    [
      ["virtxd recover --restore cluster.backup", "On the first new host. Let the others join afterwards."],
      ["virtxd recover --start", "When all hosts are there, and you have checked the VMs."],
    ],
  ],
  install: [
    "virtxd install [options]",
    "Makes virtxd a confined service of systemd on a host that is in no cluster, and starts it. It needs no Serf. " +
    "It lets guests through firewalld, and on Btrfs keeps /vms out of the system's snapshots. " +
    "It can be repeated, and if it fails the host is as before.",
    [
      ["virtxd install --web", "On a single host."],
      ["virtxd install", "With the unix socket only, or after an upgrade: --web stays on."],
    ],
  ],
  leave: [
    "virtxd leave",
    "Takes this host out of its cluster permanently: the others refuse its certificate, and do not list it " +
    "any more. It must not have VMs. Afterwards it is as before virtxd join, and can join again. If it " +
    "fails, the host is still a member.",
    [["virtxd leave", "On the host that is leaving."]],
  ],
};
