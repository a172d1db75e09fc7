// SPDX-License-Identifier: GPL-2.0-or-later
import { readStreams } from "../../domain_xml/copies/streams.ts";
import { guestUser } from "../../domain_xml/checks/image_owners.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { Mode } from "../../model/dry_run.ts";
import type { StreamBase } from "../../model/disk_stream.ts";
import type { Storage } from "../../storage/host/storage.ts";

/** The bases of each streamed disk, by its path. */
export type StreamedDisks = ReadonlyMap<string, readonly StreamBase[]>;

/** Finds the bases for a start, and lets QEMU read them. */
export async function openBases(
  o: {
    readonly hypervisor: Pick<Hypervisor, "capabilities">;
    readonly storage: Pick<Storage, "streamFiles">;
  },
  xml: string,
  { isDryRun }: Mode = {},
): Promise<StreamedDisks> {
  const disks = new Map<string, readonly StreamBase[]>();
  for (const stream of readStreams(xml).streams) {
    const group = isDryRun ? undefined : guestUser(await o.hypervisor.capabilities())?.gid;
    disks.set(stream.path, await (await o.storage.streamFiles()).share(stream, group));
  }
  return disks;
}
