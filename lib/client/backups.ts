// SPDX-License-Identifier: GPL-2.0-or-later
import type { RequestOptions } from "../http/client.ts";
import type { Backup, Extent } from "../model/backup.ts";
import { VirtxError } from "../model/error.ts";
import { normaliseVmdef } from "../model/normalise.ts";
import type { Vmdef } from "../model/vm.ts";
import type { Fields } from "../std/fields.ts";
import { fieldsOf } from "./fields.ts";
import type { Named } from "./resolve.ts";
import type { Server } from "./server.ts";
import { readConsistency } from "./snapshots.ts";

/** The backups of one VM or of all, the oldest first. */
export async function listBackups(
  server: Server,
  vm?: string,
  options: RequestOptions = {},
): Promise<readonly Backup[]> {
  const path = vm === undefined ? "/backups" : `/vms/${vm}/backups`;
  const { body } = await server.request("GET", path, undefined, options);
  return fieldsOf(body, "the list of backups").list("items").map(readBackup);
}

export function readBackup(item: Fields): Backup {
  return {
    vm: item.text("vm"),
    name: item.text("name"),
    pool: item.text("pool"),
    taken: item.number("taken"),
    consistency: readConsistency(item),
    scheduled: item.flagOr("scheduled", false),
    vmdef: normaliseVmdef(item.raw("vmdef") as Vmdef),
    disks: item.list("disks").map((disk) => ({
      path: disk.text("path"),
      bytes: disk.number("bytes"),
      physical: disk.number("physical"),
      parent: disk.text("parent"),
      why: disk.text("why"),
    })),
    flaw: item.text("flaw"),
  };
}

/** The backup with a name, or the latest one. @throws VirtxError no_such_backup */
export function chooseBackup(backups: readonly Backup[], vm: Named, name: string | undefined): Backup {
  const found = backups.findLast((backup) => name === undefined || backup.name === name);
  if (found !== undefined) return found;
  const which = name === undefined ? "no backup" : `no backup ${name}`;
  throw new VirtxError("no_such_backup", `VM "${vm.name}" has ${which}; virtx backup list shows all`);
}

/** The data of a disk in a backup, in order. All that lies between the pieces is zero. */
export async function* backupData(
  server: Server,
  { vm, name }: Backup,
  disk: number,
): AsyncGenerator<{ readonly offset: number; readonly bytes: Uint8Array<ArrayBuffer> }> {
  const at = (part: string) => `/vms/${vm}/backups/${part}?name=${name}&disk=${disk}`;
  for (let next: number | undefined = 0; next !== undefined;) {
    const list: Fields = fieldsOf(
      (await server.request("GET", `${at("extents")}&offset=${next}`)).body,
      "the extents",
    );
    const extents = list.list("items").map((one): Extent => ({
      offset: one.number("offset"),
      length: one.number("length"),
    }));
    for (const { offset: first, length } of extents) {
      for (let offset = first; offset < first + length;) {
        const headers = { range: `bytes=${offset}-${first + length - 1}` };
        const bytes = await server.follow(at("data"), (response) => response.bytes(), { headers });
        if (bytes.length === 0) throw new VirtxError("unreachable", "The server sends no data of the backup");
        yield { offset, bytes };
        offset += bytes.length;
      }
    }
    next = list.raw("next") === undefined ? undefined : list.number("next");
  }
}
