// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command } from "../core/command.ts";

export const SECRET_COMMANDS: readonly Command[] = [
  {
    path: ["secret", "set"],
    derives: { verbs: ["create", "update", "get"], what: "secret", missing: "not_found", replaces: true },
    summary: "Store the CHAP password of an iSCSI portal or target, or a secret for cloud-init",
    description:
      "Asks for the password, or reads it from standard input or a file. Nobody can read it back. All " +
      "disks at that portal, or at that target of it, log in with it from their next start or " +
      "migration on. It is sent nowhere else.\n\nA running guest keeps the password that it started " +
      "with. After a new one, migrate or restart it before it has to log in again.\n\nWith --cloud-init " +
      "it is for the VMs that name it with --cloud-init-secret. Whoever controls such a guest can read " +
      "it there.",
    arguments: [{ name: "name", summary: "A new name, or that of the secret to replace", kind: "word" }],
    flags: [
      { name: "portal", value: "<host[:port]>", summary: "The portal, as the disks name it" },
      {
        name: "target",
        value: "<iqn>",
        summary: "Only for this target; otherwise for all, and for discovery",
      },
      { name: "user", value: "<name>", summary: "The CHAP user name" },
      {
        name: "cloud-init",
        value: "<kind>",
        choices: ["password", "document"],
        summary:
          "Instead of --portal: the password of the guest's account, or a document such as #cloud-config",
      },
      { name: "file", value: "<file>", kind: "file", summary: "Read the password from this file" },
    ],
    examples: [
      {
        command: "virtx secret set san --portal 192.0.2.5 --user virtx",
        summary: "For all targets of a portal",
      },
      {
        command:
          "virtx secret set db --portal 192.0.2.5 --target iqn.2001-04.org.example:db --user db --file pw",
        summary: "For one target, from a file",
      },
    ],
    load: () => import("../run/access/secret_set.ts"),
  },
  {
    path: ["secret", "list"],
    summary: "List the secrets, without their values",
    examples: [{ command: "virtx secret list", summary: "What each is for, and which VMs use it" }],
    load: () => import("../run/access/secret_list.ts"),
  },
  {
    path: ["secret", "delete"],
    synonyms: ["secret remove"],
    summary: "Delete secrets",
    description: "A secret that VMs use is deleted only with --force. Running guests keep its value.",
    arguments: [{ name: "secret", summary: "Names", kind: "word", many: true }],
    flags: [{ name: "force", summary: "Even if VMs cannot start or migrate without it" }],
    examples: [{ command: "virtx secret delete san", summary: "The secret with the name san" }],
    load: () => import("../run/access/secret_delete.ts"),
  },
];
