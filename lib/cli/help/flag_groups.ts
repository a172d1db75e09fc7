// SPDX-License-Identifier: GPL-2.0-or-later
/** The headings under which a long list of flags is shown. */
import type { FormSection } from "../../model/vm_field_entry.ts";
import { entryOf, flagOf, HARDWARE_FIELDS } from "../../model/vm_fields.ts";
import type { Command, Flag } from "../core/command.ts";

/** A command with more flags than this shows them under headings. */
export const UNGROUPED_MAX = 16;

/** By heading, the names of its flags. */
type Headings = Readonly<Record<string, string>>;

/** The flags of the plain fields that the web UI has in a section. */
function ofSection(section: FormSection): string {
  return HARDWARE_FIELDS.filter((name) => entryOf(name).form?.section === section).map(flagOf).join(" ");
}

const OF_DEFINITIONS: Headings = {
  "Source": `file preset image template pool linked vm size property datastore live bandwidth keep-nic-names
    ignore-locks trust reset-nvram keep-ids new-ids`,
  "Name and tags": "name description custom remove-custom allow-duplicate-name",
  "CPU": `cpus max-cpus cpu-model ${ofSection("CPU")} numa-placement no-numa-placement`,
  "Memory": `memory max-memory hugepages no-hugepages ${ofSection("Memory")}`,
  "Disks": "disk cdrom remove-disk storage drop-snapshots force-eject on-io-error lease",
  "Network": "net remove-net vlan",
  "Machine": `os firmware secure-boot no-secure-boot tpm no-tpm ${ofSection("Machine")} watchdog genid
    smbios map`,
  "Boot": "boot-order network-boot autostart start-order start-delay",
  "Backups and protection": `backup-every backup-keep backup-verify backup-test backup-pool ${
    ofSection("Protection")
  }`,
  "cloud-init": "user ssh-key password-file package address gateway dns user-data cloud-init-secret",
};

const OF_NETWORKS: Headings = {
  "Transport": "vlan bridge uplink mtu",
  "Addresses": "subnet subnet6 range gateway dns",
  "Routing": "nat no-nat nat-address routed reach forward-ports",
  "Access": "guard no-guard user firewall",
};

const OF_RESTORES: Headings = {
  "New VM": "name host net remove-net allow-duplicate-name start",
  "The new VM's hardware": "machine video cpu-model firmware no-secure-boot no-tpm",
  "In place": "pair restart",
  "Disks": "pool disk exclude salvage live bandwidth",
};

const OF_JOBS: Headings = {
  "VMs": "vm all selector exclude",
  "Schedule": "schedule timezone test-days disable enable",
  "Storage": "pool target compress no-compress full-every",
  "Retention": "keep-last keep-daily keep-weekly keep-monthly keep-yearly",
  "Load": "bandwidth parallel max-hosts allow-stall no-allow-stall",
};

const OF_BACKUP_TARGETS: Headings = {
  "Access": "password-file user key-file trust-file region as-of",
  "Retention": "keep-last keep-daily keep-weekly keep-monthly keep-yearly timezone",
  "Protection": "verify-days append-only no-append-only lock",
};

const OF_NOTIFICATIONS: Headings = {
  "Mail": "to from url user no-user password file plaintext no-plaintext",
  "What is sent": "severity only except remind summary heartbeat",
};

const OF_CREDENTIALS: Headings = {
  "Scope": "vms custom hosts private no-private net firewall file-restore no-file-restore reset-scope",
  "Quota": "max-vms max-vcpus max-memory max-disk",
};

/** By the start of a command's path. One flag name can mean different things in different commands. */
const HEADINGS: readonly (readonly [start: string, headings: Headings])[] = [
  ["vm", OF_DEFINITIONS],
  ["launch", OF_DEFINITIONS],
  ["preset", OF_DEFINITIONS],
  ["network", OF_NETWORKS],
  ["backup restore", OF_RESTORES],
  ["backup job", OF_JOBS],
  ["backup target", OF_BACKUP_TARGETS],
  ["token", OF_CREDENTIALS],
  ["user", OF_CREDENTIALS],
  ["team", OF_CREDENTIALS],
  ["oidc group", OF_CREDENTIALS],
  ["notify", OF_NOTIFICATIONS],
];

export interface FlagGroup {
  /** Undefined for the flags that belong to no topic. */
  readonly heading: string | undefined;
  readonly flags: readonly Flag[];
}

/** The flags of a command by topic. Those about the command itself, such as --dry-run, come last. */
export function flagGroupsOf({ path, flags = [] }: Command): readonly FlagGroup[] {
  const headings = flags.length > UNGROUPED_MAX ? headingsFor(path) : {};
  const groups = Object.entries(headings).map(([heading, names]) => ({
    heading,
    flags: names.split(/\s+/).flatMap((name) => flags.filter((flag) => flag.name === name)),
  }));
  const others = flags.filter((flag) => groups.every((group) => !group.flags.includes(flag)));
  const rest = { heading: groups.length > 0 ? "General" : undefined, flags: others };
  return [...groups, rest].filter((group) => group.flags.length > 0);
}

function headingsFor(path: readonly string[]): Headings {
  return HEADINGS.find(([start]) => `${path.join(" ")} `.startsWith(`${start} `))?.[1] ?? {};
}
