// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells whoever restores a cluster how old its accounts and tokens are. */
import { AccessDirectory } from "../access/access_directory.ts";
import { type AccessList, readSignedList } from "../access/signed_list.ts";
import { isInvalid } from "../model/error.ts";
import type { Backup } from "../pki/backup.ts";
import type { Credentials } from "../pki/credentials.ts";
import { dayOf } from "../std/clock.ts";
import { onSharedStorage } from "./shared_files.ts";

/** The signed access list on the shared storage. Read it before virtxd starts, which may replace it. */
export function storedAccessList(): Promise<string | undefined> {
  return onSharedStorage((tree) => new AccessDirectory(tree).latest());
}

/**
 * The lines to print. There are none if the storage has outlasted the hosts, and so has the newest list.
 * @param storage what {@link storedAccessList} has returned, and whether the storage is an earlier copy
 */
export function restoredAccessNotice(
  backup: Pick<Backup, "made" | "access">,
  storage: { readonly list: string | undefined; readonly isCopy: boolean },
  credentials: Pick<Credentials, "trusted" | "cluster">,
): readonly string[] {
  const saved = listIn(backup.access, credentials);
  const stored = listIn(storage.list, credentials);
  const isStorageCurrent = stored !== undefined && stored.number >= (saved?.number ?? 0);
  const list = isStorageCurrent ? stored : saved;
  if (list === undefined || (isStorageCurrent && !storage.isCopy)) return [];
  const day = dayOf(backup.made);
  const isFromCopy = list.number > (saved?.number ?? 0);
  const administrators = list.tokens
    .filter(({ role, account }) => role === "admin" && account && !account.disabled).map(({ name }) => name);
  return [
    "",
    isFromCopy
      ? `Warning: the accounts and tokens are as in the copy of /vms, which was made after the backup of ${day}.`
      : `Warning: the accounts and tokens are those of ${day}, when the backup was made.`,
    "Whoever was deleted, disabled or revoked since then is back, and so are old passwords, phones and",
    "used recovery codes. A second factor is " + (list.requiresSecondFactor ? "required." : "not required."),
    ...administrators.length > 0 ? [`The administrators' accounts: ${administrators.join(", ")}`] : [],
    "Review virtx user list, virtx token list and virtx user policy, and have everybody run",
    "virtx user recovery-codes.",
  ];
}

function listIn(
  text: string | undefined,
  credentials: Pick<Credentials, "trusted" | "cluster">,
): AccessList | undefined {
  try {
    return text === undefined ? undefined : readSignedList(text, credentials);
  } catch (error) {
    if (!isInvalid(error)) throw error;
    return undefined; // virtxd does not use it either
  }
}
