// SPDX-License-Identifier: GPL-2.0-or-later
/** A message names a flag of the request that it answers. The web UI names the field of that form instead. */
import type { MessageLike } from "../../model/message.ts";
import { type FlagMeaning, hasCode } from "../../model/message_codes.ts";
import { quotedIn } from "../../model/quoted_text.ts";

/** The beginning of the field's label, and for a flag with several meanings, the code of the message. */
type FlagLabel = readonly [flag: string, label: string, meaning?: FlagMeaning];

/** The first match counts. */
export const FLAG_LABELS: readonly FlagLabel[] = [
  ["--accept-no-watchdog", "Accept hosts without a watchdog"],
  ["--adopt", "Adopt the VMs with its tag"],
  ["--allow-stall", "Allow stalls"],
  ["--allow-weaker-firewall", "Allow a weaker firewall"],
  ["--apply", "Now, as far as possible"],
  ["--as-of", "As of"],
  ["--boot-order", "Boot order"],
  ["--cdrom", "CD-ROM"],
  ["--class home", "Restart it only on its own host"],
  ["--confirm-down", "I know that it is down"],
  ["--cpu-features", "CPU flags"],
  ["--cpu-model", "CPU type"],
  ["--datastore", "Datastores of its other disks"],
  ["--definition", "Also revert its hardware"],
  ["--drop-snapshots", "Delete snapshots that cannot move along"],
  ["--exclude", "Leave out"],
  ["--fence", "Power its hosts off"],
  ["--files-only", "Restore files"],
  ["--filesystem", "File system"],
  ["--force", "Also if the remote does not answer", "force_ends_replication"],
  ["--force", "Also if the remote has it", "force_may_run_twice"],
  ["--force", "Although VMs are replicated", "force_deletes_remote"],
  ["--force", "Force deletion", "force_deletes"],
  ["--force", "Force off", "force_powers_off"],
  ["--force", "Power off guests that do not shut down", "force_ends_guests"],
  ["--force", "Take it over", "force_takes_console"],
  ["--format", "Format"],
  ["--full-every", "Full backup every N runs"],
  ["--host", "Host"],
  ["--ignore-locks", "The original is off"],
  ["--keep-nic-names", "Keep the names of its NICs"],
  ["--key-file", "Private SSH key", "sftp_login"],
  ["--key-file", "Secret key", "s3_login"],
  ["--key-file", "Password"],
  ["--lease", "Run under a lease"],
  ["--live", "Start at once", "live_import_refused"],
  ["--live", "Live restore"],
  ["--machine", "Machine type"],
  ["--max-cpus", "Maximum vCPUs"],
  ["--max-hosts", "Hosts at a time"],
  ["--max-memory", "Maximum memory"],
  ["--memory", "Memory"],
  ["--name", "Restore as new", "in_place_refused"],
  ["--name", "Name"],
  ["--net", "Network"],
  ["--no-memory", "Resume from the saved memory"],
  ["--now", "Skip the trash"],
  ["--os", "Guest OS"],
  ["--pool", "Pool"],
  ["--remove-net", "Leave out NICs"],
  ["--restart", "Power it off if it runs"],
  ["--salvage", "Salvage what is damaged"],
  ["--shutdown", "Shut down VMs that cannot move"],
  ["--size", "Deployment size"],
  ["--suspend", "Move with their memory"],
  ["--to", "Remote"],
  ["--tpm-state", "Include the TPM state"],
  ["--trust", "Trust this export"],
  ["--trust-file", "Host key"],
  ["--user", "Access key ID", "s3_login"],
  ["--user", "User"],
  ["--vlan", "VLAN"],
  ["--vm", "VM in the appliance"],
];

/** Advice that the web UI words differently, because it has another way than a field for the flag. */
const REWORDINGS: readonly (readonly [advice: RegExp, replacement: string])[] = [
  [/, or use --allow-duplicate-name/g, ""],
  [/pass --allow [a-z-]+/g, "use “Import it anyway”"],
  [
    /--(autostart|start-order|start-delay|deletion-protection|tag) sets (it|them)/g,
    "set $2 after the import",
  ],
  [/--map \S+ attaches that/g, "attach it after the import"],
  [/(?<=ithout )--connections/g, "parallel connections"],
  [/add --disk path=(.+?),size=(\w+)MiB/g, "set the size of $1 to $2 MiB under “More options”"],
  [/--network-boot first keeps it/g, "set its “Boot order” after the import"],
  [/--new-ids( \(newids\))?/g, "a new name"],
  [/--size takes/g, "it has the sizes"],
];

/** The flags of these programs are for root on a host. */
export const HOST_COMMAND =
  /\b(virsh|virtxd (init|install|join)|systemctl|journalctl|firewall-cmd|usermod|groupadd)\b[^;()]*/;
const FLAG = /(?<![^\s(])(?:pass )?(?:--class home|--[a-z][a-z-]*)(?: [A-Z]{2,}\b)?/;
const COMMAND_OR_FLAG = new RegExp(`${HOST_COMMAND.source}|\\bvirtx [^;()]*|${FLAG.source}`, "g");

export function labelOfFlag(flag: string): string | undefined {
  return FLAG_LABELS.find(([name, , meaning]) => name === flag && meaning === undefined)?.[1];
}

/** A part of a message with the labels of fields in place of flags. */
export function withFieldLabels(part: string, message: MessageLike = part): string {
  const text = REWORDINGS.reduce(reworded, part);
  const isQuoted = quotedIn(text);
  return text.replace(COMMAND_OR_FLAG, (found, _program, _verb, index) => {
    if (isQuoted(index, found.length)) return found;
    // The field stands for the placeholder too.
    const flag = found.replace(/^pass | [A-Z]+$/g, "");
    const [, label] =
      FLAG_LABELS.find(([name, , meaning]) =>
        name === flag && (meaning === undefined || hasCode(message, meaning))
      ) ?? [];
    return label === undefined ? found : `${found.startsWith("pass") ? "use " : ""}“${label}”`;
  });
}

function reworded(text: string, [advice, replacement]: (typeof REWORDINGS)[number]): string {
  const isQuoted = quotedIn(text);
  const isRepeated = Array.from(text.matchAll(advice)).some(({ index }) => isQuoted(index, 1));
  return isRepeated ? text : text.replace(advice, replacement);
}
