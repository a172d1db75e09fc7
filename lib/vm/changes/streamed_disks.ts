// SPDX-License-Identifier: GPL-2.0-or-later
/** How disk streams take part in the changes of a VM. */
import { hasStreamMark, readStreams, requireNoStream, withStreams } from "../../domain_xml/copies/streams.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { type ChangePlan, gained, named } from "./change_plan.ts";

/**
 * Creates the plan's {@link ChangePlan.streams} as overlays, and marks them in the new definition. So it does
 * with unfinished overlays that the VM gets back, for example from the trash.
 */
export async function withStreamedDisks(
  { streamPins }: Pick<Storage, "streamPins">,
  plan: ChangePlan,
): Promise<ChangePlan> {
  const { vm, newXml, secret } = plan;
  if (newXml === undefined) return plan;
  const streams = [...plan.streams ?? []];
  await onStorage(`Cannot ${plan.op} ${named(plan)}`, async () => {
    for (const stream of readStreams(newXml).streams) {
      // The mark in an imported definition could name any file as a base.
      if (plan.op !== "create" || await streamPins.has(stream)) streams.push(stream);
    }
    const known = [...streams, ...plan.provision.map(({ disk }) => disk)];
    for (const path of gained(plan)) {
      if (!canStream(path) || known.some((disk) => disk.path === path)) continue;
      const stream = await streamPins.streamOf(path);
      if (stream) streams.push(stream);
    }
  });
  if (streams.length === 0 && !hasStreamMark(newXml)) return plan;
  const marked = (xml: string): string => withStreams(xml, { streams });
  return {
    ...plan,
    newXml: marked(newXml),
    secret: secret?.newXml ? { ...secret, newXml: marked(secret.newXml) } : secret,
    provision: plan.provision.map((planned) => {
      const stream = plan.streams?.find(({ path }) => path === planned.disk.path);
      return stream ? { ...planned, disk: { ...planned.disk, streamed: { vm, stream } } } : planned;
    }),
  };
}

export function canStream(path: string): boolean {
  return diskRef(path).inFilePool && path.endsWith(".qcow2");
}

/**
 * Refuses an update that moves or resizes a streamed disk, or takes it from a guest. A VM that is off may
 * give it up, so that a stream that cannot finish is no dead end. @throws VirtxError vm_busy
 */
export async function requireStreamsKept(
  { disks }: Pick<Storage, "disks">,
  { xml, def, hasGuest }: { readonly xml: string; readonly def: Vmdef; readonly hasGuest: boolean },
  what: string,
): Promise<void> {
  for (const { path } of readStreams(xml).streams) {
    const kept = allDisks(def).find((disk) => disk.path === path);
    const isCopied = allDisks(def).some(({ source, backup }) => source === path && backup === undefined);
    const isResized = kept && kept.size !== 0 && kept.size !== (await disks.inspect(kept)).sizeMiB;
    if (isCopied || isResized || (!kept && hasGuest)) requireNoStream(xml, what);
  }
}
