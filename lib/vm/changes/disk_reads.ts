// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads the disks of a VM as of one instant, whether it runs or not. */
import type { MessageLike } from "../../model/message.ts";
import type { MeasuredContent } from "../../storage/content.ts";
import type { LiveCloning, LiveRead, Original, OriginalOptions } from "./clones.ts";

export interface DiskReadOptions extends OriginalOptions {
  readonly liveClones: () => Promise<LiveCloning>;
}

interface ReadableDisks {
  readonly disks: readonly MeasuredContent[];
  /** Throws if they have changed. Call it after the copy. */
  readonly check: () => Promise<undefined>;
  readonly signal: AbortSignal | undefined;
}

/** The dry run of {@link withDisks}. Returns its warning. */
export async function checkDisks(
  o: DiskReadOptions,
  original: Original,
  request: LiveRead,
): Promise<MessageLike | undefined> {
  const { uuid, sources, verb } = request;
  await original.contents(sources);
  return original.running ? await (await o.liveClones()).check(uuid, sources, verb) : undefined;
}

export async function withDisks<T>(
  o: DiskReadOptions,
  original: Original,
  request: LiveRead,
  task: (readable: ReadableDisks) => Promise<T>,
): Promise<T> {
  const { sources, control } = request;
  if (!original.running) {
    const disks = await original.contents(sources);
    await request.onSnapshot?.();
    return await task({ disks, check: original.requireUnchanged, signal: control?.signal });
  }
  original.requirePlain(sources);
  return await (await o.liveClones()).read(request, async ({ sourceOf, check, signal }) => {
    const disks = await Array.fromAsync(sources, async (path) => {
      const { staged, layers = [], isSourceUnlocked } = await sourceOf(path);
      return staged ?? { ...await o.storage.contents.ofDisk(path, layers), isUnlocked: isSourceUnlocked };
    });
    return await task({ disks, check, signal });
  });
}
