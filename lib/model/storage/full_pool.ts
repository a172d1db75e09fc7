// SPDX-License-Identifier: GPL-2.0-or-later
/** What to do about a pool of files that is full. */
import { mention, type Message, msg } from "../message.ts";
import { floorSize } from "../sizes.ts";
import { isFull, type PoolFigures } from "./pool.ts";

/** A pool, as a command names it. */
export interface PoolPlace {
  readonly path: string;
  /** Set for a local pool, since other hosts may have one at the same path. */
  readonly host?: { readonly name: string; readonly uuid: string } | undefined;
}

/** The command that lists a pool's contents, the largest first. */
export function contentsCommand({ path, host }: PoolPlace): Message {
  const pool = mention.pool(path);
  return host
    ? msg`[virtx storage files ${pool} --host ${mention.host(host.name, host.uuid)}]`
    : msg`[virtx storage files ${pool}]`;
}

/** The command that deletes the entries of the trash that have a disk in a pool. */
export function emptyingCommand({ path, host }: PoolPlace): Message {
  const pool = mention.pool(path);
  return host
    ? msg`[virtx trash empty --pool ${pool} --host ${mention.host(host.name, host.uuid)}]`
    : msg`[virtx trash empty --pool ${pool}]`;
}

/**
 * Emptying the trash cannot be undone. So it is only suggested if it frees something in this pool, and comes
 * first only if that is enough.
 */
export function fullPoolRemedy(
  place: PoolPlace,
  { capacity, free }: Pick<PoolFigures, "capacity" | "free">,
  trashedMiB: number,
): Message {
  const contents = msg`${contentsCommand(place)} for what takes the most space`;
  if (trashedMiB < 1) return msg`See ${contents}, or grow the pool`;
  const emptying = emptyingCommand(place);
  const gain = floorSize(trashedMiB);
  return isFull({ capacity, free: free + trashedMiB })
    ? msg`See ${contents}, or grow the pool; ${emptying} frees only ${gain}`
    : msg`Run ${emptying} to free ${gain}, or see ${contents}`;
}
