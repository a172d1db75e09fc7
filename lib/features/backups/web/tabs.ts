// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { lazy } from "../../../page/parts/lazy.tsx";
import { ADD_JOB, BackupJobs } from "./backup_jobs.tsx";
import { ADD_TARGET, BackupTargets } from "./backup_targets.tsx";
import { REMEDIES } from "./remedies.ts";
import { useBackupPoints, useOffsitePoints, useVaultPoints } from "./restore_points.tsx";
import { ADD_SOURCE, INVITE_VAULT } from "./vault_forms.ts";
import { STEPS } from "./first_steps.ts";

const Backups = lazy(async () => (await import("./backups.tsx")).Backups);
const VmBackups = lazy(async () => (await import("./backups.tsx")).VmBackups);
const LastBackupTile = lazy(async () => (await import("./backups.tsx")).LastBackupTile);

export const TABS: FeatureTabs = {
  firstSteps: STEPS,
  remedies: REMEDIES,
  tabs: [
    {
      path: "backups/list",
      title: "By VM",
      Screen: Backups,
      command: "backup list",
      keywords: "restore verify deleted",
    },
    {
      path: "backups/jobs",
      title: "Jobs",
      Screen: BackupJobs,
      command: "backup job list",
      keywords: "schedules retention run",
      needs: "all VMs",
      forms: [[ADD_JOB, "backup job set"]],
    },
    {
      path: "backups/targets",
      title: "Off-site targets",
      Screen: BackupTargets,
      command: "backup target list",
      keywords: "offsite restic S3 SFTP fetch",
      needs: "admin",
      forms: [[ADD_TARGET, "backup target add"]],
    },
    {
      path: "backups/vaults",
      title: "Vaults",
      Screen: lazy(async () => (await import("./vaults.tsx")).Vaults),
      command: "vault list",
      keywords: "ransomware immutable pull source",
      needs: "admin",
      forms: [[INVITE_VAULT, "vault invite"], [ADD_SOURCE, "vault add"]],
    },
  ],
  vmTabs: [{ path: "backups", title: "Backups", Screen: VmBackups, isRestoreView: true }],
  pointSources: [useBackupPoints, useOffsitePoints, useVaultPoints],
  serverKinds: [{
    title: "A vault",
    gives:
      "It pulls the backups, and keeps them where an attacker on this server cannot delete them. It tests them, and can run the VMs if this site is lost.",
    needs:
      "It must share no login or storage with this server. Invite it here, and choose Become a vault there.",
    offers: [INVITE_VAULT, ADD_SOURCE],
  }],
  vmTiles: [LastBackupTile],
};
