// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../../../diagnostics/health.ts";
import type { Logger } from "../../../../diagnostics/log.ts";
import type { OwnAddresses } from "../../../../peers/other_clusters.ts";
import type { Tree } from "../../../../posix/tree.ts";
import type { ClusterObjects } from "../../../../registry/cluster_objects.ts";
import type { Images } from "../../../../storage/nbd/images.ts";
import type { StoredVault } from "../../schema/vaults.ts";
import type { Backups, BackupsOptions } from "../backups.ts";
import type { BackupServices } from "../targets.ts";
import type { LinkOptions, SourceConnection } from "./link.ts";

/** What a vault needs of its host beyond what other backups do. */
export interface VaultHost extends OwnAddresses {
  readonly vaults: ClusterObjects<StoredVault | undefined>;
  /** /vms */
  readonly tree: Tree;
}

/** The dependencies of both sides. Fault points: `vault.` and `copied`, `finished`, `arrived`. */
export interface VaultSite
  extends VaultHost, Pick<BackupsOptions, "store" | "storage" | "inventory" | "work" | "clock" | "fault"> {
  readonly backups: Pick<Backups, "scrub" | "folds" | "restorability" | "outOfSight">;
  readonly backupServices: Pick<BackupServices, "slots" | "secrets" | "backupJobs">;
  readonly hypervisor: Pick<BackupsOptions["hypervisor"], "libvirtVersion">;
  readonly images: Images;
  readonly connect: (options: LinkOptions) => SourceConnection;
  readonly log: Logger;
  readonly health?: Health | undefined;
}
