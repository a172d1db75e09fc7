// SPDX-License-Identifier: GPL-2.0-or-later
/** Lets a dry run check a new VM while the one that it will replace still exists. */
import { showDomain } from "../../domain_xml/show.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { type MessageLike, msg, withFields } from "../../model/message.ts";
import { unknownVm } from "../../model/error_texts.ts";
import { allDisks, isProvisioned, namedDisks, outlivesVm, ownsStorage, type Vmdef } from "../../model/vm.ts";
import type { Registry } from "../../registry/registry.ts";
import { requireNone } from "./obstacles.ts";

interface ReplacementOptions {
  readonly monitor: Pick<HostMonitor, "domain">;
  readonly registry: Pick<Registry, "everywhere">;
}

/**
 * Gives new disks other names where those of the predecessor are still in the way. Those go to the trash,
 * and so free no space.
 * @throws VirtxError not_found; conflict: it needs a disk that is deleted with its predecessor
 */
export async function asSuccessor(
  { monitor, registry }: ReplacementOptions,
  predecessor: string,
  def: Vmdef,
  verb: MessageLike,
): Promise<Vmdef> {
  const xml = monitor.domain(predecessor)?.xml ?? (await registry.everywhere(predecessor))[0]?.xml;
  if (xml === undefined) throw unknownVm(predecessor, "replace");
  const trashed = allDisks(showDomain(predecessor, xml).def).filter((disk) =>
    ownsStorage(disk) && !outlivesVm(disk)
  );
  const isTrashed = (path: string | undefined): boolean => trashed.some((disk) => disk.path === path);
  const needy = namedDisks(def).filter(([, disk]) =>
    isTrashed(isProvisioned(disk) ? disk.source : disk.path)
  );
  const message = msg`is deleted with the VM that this one replaces; first set keep on that disk`;
  requireNone(
    needy.map(([field]) => ({ code: "conflict", field: `${field}.path`, ...withFields("message", message) })),
    verb,
  );

  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) =>
    isTrashed(disk.path) ? { ...disk, path: disk.path.replace(/(\.\w+)?$/, "-successor$1") } : disk
  );
  return { ...def, osdisk, disks };
}
