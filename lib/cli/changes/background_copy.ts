// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { ifAnswered } from "../../client/optional.ts";
import { STREAM_OPERATION } from "../../model/disk_stream.ts";
import type { Context } from "../core/command.ts";
import { sanitize } from "../output/sanitize.ts";

/** Tells how to follow the copy of a VM's disks, unless it is over already. */
export async function showBackgroundCopy(
  { err, options }: Context,
  cluster: Cluster,
  vmName: string,
): Promise<void> {
  if (options.quiet) return;
  const running = await ifAnswered(cluster.operations({ state: "running" }));
  const copy = running?.items.find(({ op, vmname }) => op === STREAM_OPERATION && vmname === vmName);
  if (copy) err.line(sanitize(`Its disks are being copied; for progress: virtx operation wait ${copy.id}`));
}
