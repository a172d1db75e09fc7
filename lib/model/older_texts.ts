// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * MIXED VERSIONS. Hosts up to 0.6 send no codes with their messages, so here, and nowhere else, the meaning
 * is read from the words. The patterns describe released texts, and never follow a later rewording.
 */
import { quotedIn } from "./quoted_text.ts";

/** By the codes of message_codes.ts. */
const WORDINGS: Readonly<Record<string, RegExp>> = {
  cannot_start: /^it (cannot|can never) start here/g,
  force_deletes: /--force to (delete|remove)/g,
  force_deletes_remote: /replica delete, or use --force/g,
  force_ends_guests: / \(--force\)/g,
  force_ends_replication: /--force ends the replication/g,
  force_may_run_twice: /--force, it could run twice/g,
  force_powers_off: /resume it first, or use --force/g,
  force_takes_console: /--force to take over/g,
  in_place_refused: /as a new VM \(--name\)/g,
  live_import_refused: /import (it )?without --live|limit needs --live/g,
  memory_shortage: /not enough memory: |its memory is overcommitted by |it has not reported its memory yet/g,
  memory_not_resumed: /booted without its memory/g,
  migration_given_up: /(?<=^|: )given up: /g,
  name_taken: /\ba VM named /g,
  no_such_vm: /^Cannot [^":]+: there is no such VM|^(Cannot .*: t|T)here is no VM [0-9a-f-]{36}$/g,
  place_taken: / is already for |a pool of another storage has that name|is replicated to another remote/g,
  s3_login: /\bS3 needs /g,
  sftp_login: /\bSFTP needs /g,
};

/** Whether a text has an older host's words for a code. Names in quotes do not count. */
export function olderTextSays(text: string, code: string): boolean {
  const wording = code.startsWith("--") ? new RegExp(`(?<![^\\s(])${code}(?![a-z-])`, "g") : WORDINGS[code];
  if (wording === undefined) return false;
  return Array.from(text.matchAll(wording)).some(({ index }) => !quotedIn(text)(index, 1));
}

export function olderHeading(text: string): string {
  return /^Cannot .*?(?=: )|^Cannot [^:]*$/.exec(text)?.[0] ?? "";
}

/** The VMs that a text without fields calls so, in their order. */
export function olderVmNames(text: string): readonly string[] {
  return Array.from(text.matchAll(/\bVM "([^"]+)"/g), ([, name = ""]) => name);
}

/** Whether a text without fields, as of hosts up to 0.5, may be about a name that is taken. */
export function olderTextMentionsName(text: string): boolean {
  return /\bnamed?\b/.test(text);
}

/** The MAC addresses of the NICs that a refusal asks to leave out. */
export function olderDeniedNics(text: string): readonly string[] {
  return text.match(/(?<=--remove-net )[\da-f:]{17}/g) ?? [];
}

/** The deployment sizes of an appliance, the default first, from a warning about them. */
export function olderSizes(warning: string): readonly string[] | undefined {
  const [, usual, all = ""] = /^deployment size "(.*)"; --size takes (.*)/.exec(warning) ?? [];
  return usual === undefined ? undefined : [...new Set([usual, ...all.split(", ")])];
}

/**
 * Whether virtxd, and not libvirt, has written why a migration ended, so that its VM's team may read it. The
 * record in a VM's metadata has only the text.
 */
export function isOwnMigrationEnd(reason: string): boolean {
  return /^(given up: |aborted on request$|interrupted$)/.test(reason);
}

/** A refusal, as clients have it. */
interface Refusal {
  readonly message: string;
  readonly issues: readonly { readonly field: string; readonly message: string }[];
}

/** Whether a host has refused a field because its version, or openSUSE/virtx, does not have that. */
export function isFieldTooNew({ message, issues }: Refusal, name: string): boolean {
  return issues.some((issue) => issue.field === name && issue.message === "is not known") ||
    message.endsWith(`know "${name}"`);
}
