// SPDX-License-Identifier: GPL-2.0-or-later
import type { Registry } from "../registry/registry.ts";
import { once } from "../std/once.ts";
import type { Storage } from "../storage/host/storage.ts";
import type { Changes } from "./changes/changes.ts";
import type { OriginalOptions } from "./changes/clones.ts";
import type { DiskUseCases } from "./interfaces/disk_use_cases.ts";
import type { DefinitionIndex } from "./ownership/definition_index.ts";
import type { SnapshotsOptions } from "./snapshots/snapshots.ts";

type DiskServicesOptions = SnapshotsOptions & OriginalOptions & {
  readonly storage: Storage;
  readonly registry: Registry;
  readonly changes: Changes;
  readonly index: Pick<DefinitionIndex, "search">;
};

/** Loads the code for snapshots, live clones, templates and disk usage when it is first needed. */
export class DiskServices implements DiskUseCases {
  readonly #o: DiskServicesOptions;

  constructor(options: DiskServicesOptions) {
    this.#o = options;
  }

  readonly snapshots = once(async () => new (await import("./snapshots/snapshots.ts")).Snapshots(this.#o));
  readonly templates = once(async () =>
    new (await import("./changes/templates.ts")).Templates({ ...this.#o, liveClones: this.liveClones })
  );
  readonly space = once(async () => new (await import("./disk_space.ts")).DiskSpace(this.#o));
  readonly temporarySnapshots = once(async () => {
    const snapshots = await this.snapshots();
    return new (await import("./snapshots/temporary.ts")).TemporarySnapshots({ ...this.#o, snapshots });
  });
  readonly liveClones = once(async () => {
    const temporary = await this.temporarySnapshots();
    return new (await import("./snapshots/live_clones.ts")).LiveClones({ ...this.#o, temporary });
  });
}
