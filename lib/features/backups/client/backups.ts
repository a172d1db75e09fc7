// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent, Extents } from "../../../model/api.gen.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import {
  isGood,
  isRestorable,
  isTrusted,
  latestThat,
  requireIntact,
} from "../../../model/storage/backup_verdict.ts";
import { VirtxError } from "../../../model/error.ts";
import type { BackedUpVm } from "./backup_owners.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { requestFor } from "../../../client/routes.ts";
import { describeOwner, type Owner } from "./owner_names.ts";
import { HEADERS } from "../../../http/headers.ts";

/** The backup with a name, or the latest one. @throws VirtxError no_such_backup */
export function chooseBackup(backups: readonly Backup[], vm: BackedUpVm, name: string | undefined): Backup {
  const isMeant = (backup: Backup): boolean => name === undefined || backup.name === name;
  const found = backups.findLast(isMeant);
  if (found !== undefined) return found;
  const which = name === undefined ? "no backup" : `no backup ${name}`;
  const others = (vm.earlier ?? []).flatMap((owner) => {
    const backup = owner.backups.findLast(isMeant);
    return backup ? `\n${earlierVmText(owner, backup)}` : [];
  });
  const hint = others.length > 0 ? `.${others.join("")}` : "; see virtx backup list";
  throw new VirtxError("no_such_backup", `VM "${vm.name}" has ${which}${hint}`);
}

/** Names a VM whose name another VM has now, and the command that restores it beside that one. */
export function earlierVmText(owner: Owner<Backup>, backup?: Backup): string {
  const { uuid, name, formerName, backups } = owner;
  const chosen = backup ?? latestThat(backups, isGood, isTrusted, isRestorable) ??
    backups.at(-1);
  const copy = `${name.replace(/[^\w.-]+/g, "-")}-${uuid.slice(0, 8)}`;
  const who = formerName === undefined ? `"${name}" is ${uuid}` : `"${formerName}" is now called "${name}"`;
  return `An earlier VM ${who} (${describeOwner(owner)}). To restore it beside the present ` +
    `one:\n  virtx backup restore ${uuid} ${chosen?.name} --name ${copy}`;
}

/** The same for a use that needs all of it. @throws VirtxError conflict: it is damaged */
export function chooseIntactBackup(
  backups: readonly Backup[],
  vm: BackedUpVm,
  name: string | undefined,
): Backup {
  const backup = chooseBackup(backups, vm, name);
  requireIntact(backup, backups, vm.name);
  return backup;
}

/**
 * The data of a disk in a backup, in order. All that lies between the pieces is zero.
 * @param onDamage salvages the disk, and gets each range that is lost
 */
export async function* backupData(
  cluster: Cluster,
  { vm, name }: Backup,
  disk: number,
  onDamage?: (range: Extent) => void,
): AsyncGenerator<{ readonly offset: number; readonly bytes: Uint8Array<ArrayBuffer> }> {
  const query = { name, disk, ...onDamage && { salvage: true } };
  const { path } = requestFor("GET /vms/{uuid}/backups/data", { uuid: vm, query });
  const report = (ranges: readonly Extent[] = []): void => ranges.forEach((range) => onDamage?.(range));
  const read = (response: Response): Promise<Uint8Array<ArrayBuffer>> => {
    report(JSON.parse(response.headers.get(HEADERS.damaged) ?? "[]"));
    return response.bytes();
  };
  for (let next: number | undefined = 0; next !== undefined;) {
    const extents: Extents = await cluster.call("GET /vms/{uuid}/backups/extents", {
      uuid: vm,
      query: { ...query, offset: next },
    });
    report(extents.damaged);
    for (const { offset: first, length } of extents.items) {
      for (let offset = first; offset < first + length;) {
        const headers = { range: `bytes=${offset}-${first + length - 1}` };
        const bytes = await cluster.server.follow(path, read, { headers });
        if (bytes.length === 0) throw new VirtxError("unreachable", "The server sent no backup data");
        yield { offset, bytes };
        offset += bytes.length;
      }
    }
    next = extents.next;
  }
}
