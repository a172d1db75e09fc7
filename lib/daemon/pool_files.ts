// SPDX-License-Identifier: GPL-2.0-or-later
import { once } from "../std/once.ts";
import type { PoolFileUseCases } from "../vm/interfaces/pool_files.ts";
import type { Core } from "./feature.ts";
import type { StartContext } from "./start_context.ts";

/** Loads the code that lists pools when somebody first asks. */
export function lazyPoolFiles(
  held: AsyncDisposableStack,
  { clock, log }: StartContext,
  core: Core,
): PoolFileUseCases {
  const { tree, storage, monitor, registry, inventory, lastOwners, poolWatch, unsure, vms } = core;
  const loaded = held.use(new DisposableStack());
  const load = once(async () => {
    const { PoolFiles } = await import("../vm/pool_files/pool_files.ts");
    const poolFiles = new PoolFiles({
      tree,
      storage,
      monitor,
      registry,
      inventory,
      lastOwners,
      poolWatch,
      index: vms.index,
      owners: vms.primitives.owners,
      volumePools: vms.volumePools,
      networkPools: vms.networkPools,
      unsure,
      clock,
      log,
    });
    return loaded.use(poolFiles);
  });
  return {
    list: async (...args) => await (await load()).list(...args),
    trash: async (...args) => await (await load()).trash(...args),
  };
}
