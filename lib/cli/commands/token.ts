// SPDX-License-Identifier: GPL-2.0-or-later
import { ROLES } from "../../model/access/principal.ts";
import type { Command, Flag } from "../core/command.ts";
import { SELECTOR_FLAG } from "./common.ts";

export const TEAM_FLAG: Flag = {
  name: "team",
  value: "<team>",
  summary: "Make it a member of this team, whose scope, quota and images it then has",
};

export const SCOPE_FLAGS: readonly Flag[] = [
  {
    ...SELECTOR_FLAG,
    summary: "The scope as a selector: team=blue,host=virt1,name=<part of the name>",
  },
  {
    name: "vms",
    value: "<name>",
    summary: "An operator may only change VMs with this name; * is a wildcard",
  },
  {
    name: "custom",
    alias: "tag",
    value: "<name=value>",
    summary: "An operator may only change VMs with this tag; new VMs get it",
  },
  {
    name: "host",
    value: "<host>",
    kind: "host",
    repeat: true,
    summary: "Restrict it to one host: other hosts' resources cannot be seen or changed; also for viewers",
  },
  { name: "private", summary: "Hide all VMs outside its scope (default, except for viewers)" },
  { name: "no-private", summary: "Let it see all VMs" },
  {
    name: "net",
    alias: "network",
    value: "<network>",
    repeat: true,
    summary: "Grant a network: lan, bridge=br0[,vlan=20], any for every bridge, or none (default)",
  },
  {
    name: "firewall",
    value: "<group>",
    repeat: true,
    summary: "Grant a firewall group for its NICs; or any, or none (default)",
  },
  {
    name: "file-restore",
    value: "<yes|no>",
    choices: ["yes", "no"],
    summary: "Let it read single files in its backups; libguestfs opens them as root",
  },
  { name: "max-vms", value: "<number>", summary: "Quota: number of VMs in its scope" },
  { name: "max-vcpus", value: "<number>", summary: "Quota: total vCPUs of these VMs" },
  { name: "max-memory", value: "<size>", summary: "Quota: total memory, such as 64GiB" },
  {
    name: "max-disk",
    value: "<size>",
    summary: "Quota: total size of writable disks, snapshots and its own backups, such as 2TiB",
  },
];

export const TOKEN_COMMANDS: readonly Command[] = [
  {
    path: ["token", "create"],
    derives: { verbs: ["get"], what: "token", missing: "no_such_token" },
    summary: "Create an API token for remote access",
    description:
      "Prints it once; the cluster only stores its hash. A viewer sees everything; an operator also " +
      "changes VMs; an admin also changes hosts and tokens. virtx login stores the token on another " +
      "machine.\n\n" +
      "VMs count towards the quotas whether they run or not, and whoever made them. What would exceed a " +
      "quota is refused. Without a team, changes that are made at the same time at several hosts, or that " +
      "take long, can exceed it together. No VM of the token can be started then until there are fewer. " +
      "Detached and kept disks count; those in the trash do not.",
    arguments: [{ name: "name", summary: "Who will use it, for the log and the operations", kind: "word" }],
    flags: [
      { name: "role", value: "<role>", choices: ROLES, summary: "viewer (the default), operator or admin" },
      TEAM_FLAG,
      ...SCOPE_FLAGS,
      {
        name: "certificate",
        value: "<file>",
        kind: "file",
        summary: "Register this client certificate instead, for hosts whose client-ca has signed it",
      },
      {
        name: "expires",
        value: "<time>",
        summary: "Time until expiry: 8h, 30d (the default), at most 366d",
      },
    ],
    examples: [
      {
        command: "virtx token create ci --role operator --expires 90d",
        summary: "For a program that changes VMs",
      },
      {
        command: "virtx token create blue --role operator --custom team=blue",
        summary: "For a team that has its own VMs",
      },
      {
        command:
          "virtx token create green --role operator --custom team=green --max-vms 10 --max-memory 64GiB",
        summary: "For a team with a quota",
      },
      {
        command: "virtx token create red --role operator --tag team=red --private --net bridge=br1",
        summary: "For a team that sees only its own VMs",
      },
      {
        command: "virtx token create watch --host virt1",
        summary: "To see one host and its VMs",
      },
      { command: "virtx token create ada > token", summary: "Into a file" },
    ],
    load: () => import("../run/access/token_create.ts"),
  },
  {
    path: ["token", "list"],
    summary: "List the valid tokens",
    examples: [{ command: "virtx token list", summary: "Who has access, and until when" }],
    load: () => import("../run/access/token_list.ts"),
  },
  {
    path: ["token", "update"],
    summary: "Change a token's role, scope, quotas or expiry",
    description:
      "Its secret stays the same, and flags that you omit keep their values. A token expires at most 366 " +
      "days after it was created. The expiry of a client certificate can only be moved earlier.",
    arguments: [{ name: "token", summary: "Its name or id", kind: "token" }],
    flags: [
      { name: "role", value: "<role>", choices: ROLES, summary: "viewer, operator or admin" },
      TEAM_FLAG,
      ...SCOPE_FLAGS,
      { name: "reset-scope", summary: "Remove its team, scope and quotas, except those that you give now" },
      { name: "expires", value: "<time>", summary: "Time from now until expiry, such as 30d" },
    ],
    examples: [{ command: "virtx token update blue --max-vms 20", summary: "Raise a team's quota" }],
    load: () => import("../run/access/token_update.ts"),
  },
  {
    path: ["token", "revoke"],
    synonyms: ["token delete", "token remove"],
    summary: "Revoke tokens",
    description: "Within 5 s all hosts reject its users and close their consoles. The tokens and open " +
      "invitations that it has made end too, and are named.",
    arguments: [{ name: "token", summary: "Names or ids", kind: "token", many: true }],
    flags: [{ name: "keep", summary: "Keep the tokens and invitations that it has made" }],
    examples: [{ command: "virtx token revoke ci", summary: "The token of ci" }],
    load: () => import("../run/access/token_revoke.ts"),
  },
];
