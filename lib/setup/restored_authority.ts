// SPDX-License-Identifier: GPL-2.0-or-later
import { isForeign } from "../access/signed_list.ts";
import { VirtxError } from "../model/error.ts";
import type { Authority } from "../pki/authority.ts";
import { parseRotation, trustedDuring } from "../pki/authority_rotation.ts";
import type { Backup } from "../pki/backup.ts";

/**
 * Finds out which authority of a backup is in use. If the backup was made during a replacement, it has two,
 * and the new one may have replaced the old one since. In that case the new one has signed the list of who
 * has access, which happens before any host forgets the old one.
 * @param list that list, from the shared storage
 * @throws VirtxError conflict if an authority has signed that list which the backup lacks
 */
export function restoredAuthority(
  { authority, rotation }: Pick<Backup, "authority" | "rotation">,
  list: string,
): Authority {
  if (!isForeign(list, authority.certificate)) return authority;
  const during = parseRotation(rotation ?? "");
  if (during !== undefined && !isForeign(list, trustedDuring(during, authority)?.hosts ?? "")) {
    return during.next;
  }
  throw new VirtxError(
    "conflict",
    "The cluster that has the storage at /vms has a different CA from this backup. Use a later one: " +
      "this is from before virtx cluster recertify, or from another cluster",
  );
}
