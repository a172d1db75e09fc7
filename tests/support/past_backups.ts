// SPDX-License-Identifier: GPL-2.0-or-later
import { nameAt } from "../../lib/model/storage/backup_order.ts";
import { decodeManifest, encodeManifest } from "../../lib/storage/backups/backup_manifest.ts";

const HOUR_MS = 3_600_000;

/**
 * Gives a VM a history of hourly backups, each a restorable copy of a real full backup.
 * @param model the directory of that backup. Its data files are linked
 * @param skipped how many hours before the model are taken already
 * @returns their names, the oldest first
 */
export function addPastBackups(
  model: string,
  vm: { readonly uuid: string; readonly name: string },
  count: number,
  skipped: number = 0,
): string[] {
  const manifest = decodeManifest(Deno.readFileSync(`${model}/backup.json`));
  if (typeof manifest !== "object") throw new Error(`${model} is no backup`);
  const files = Array.from(Deno.readDirSync(model), ({ name }) => name).filter((name) =>
    name !== "backup.json"
  );
  const vmdef = { ...Object(manifest.vmdef), name: vm.name };
  return Array.from({ length: count }, (_, at) => {
    const taken = manifest.taken - (skipped + count - at) * HOUR_MS;
    const directory = `${model}/../../${vm.uuid}/${nameAt(taken)}`;
    Deno.mkdirSync(directory, { recursive: true });
    for (const file of files) Deno.linkSync(`${model}/${file}`, `${directory}/${file}`);
    Deno.writeFileSync(
      `${directory}/backup.json`,
      encodeManifest({ ...manifest, id: crypto.randomUUID(), taken, vmdef }),
    );
    return nameAt(taken);
  });
}
