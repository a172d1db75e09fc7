// SPDX-License-Identifier: GPL-2.0-or-later
/** What a vault holds of a source. The backups and their markers are the only record of it. */
import {
  anomalyText,
  type Backup,
  backupState,
  isComplete,
  STATE_FILES,
  unretainedBackups,
} from "../../../../model/storage/backup.ts";
import { inOrder } from "../../../../model/storage/backup_order.ts";
import type { Pulled } from "../../../../storage/backups/backup_manifest.ts";
import type { BackupStore, StoredBackup } from "../../../../storage/backups/backup_store.ts";
import { ACCEPTED, anomalyOf } from "../../../../storage/backups/layout.ts";
import type { HeldVmList, Source } from "../../schema/vaults.ts";
import { draftOf } from "./drafts.ts";

/** On a VM's latest backup: the source has no backup of the VM any more, and an administrator knows. */
const VANISHED = "vanished";
const RETIRED = "retired";
const NAME_MAX = 64;

export interface HeldBackup {
  readonly stored: StoredBackup;
  readonly shown: Backup;
  readonly pulled: Pulled;
}

/** What is remembered of a VM between pulls. */
export type HeldVm = HeldVmList["items"][number] & {
  readonly name: string;
  readonly backups: number;
  readonly size: number;
  readonly alert: string;
  readonly arrived: number;
};

/** The backups of one VM that came from one source. */
export class Holding {
  private constructor(
    private readonly store: BackupStore,
    readonly source: Source,
    readonly vm: string,
    /** The oldest first. */
    readonly backups: readonly HeldBackup[],
    /** With the expired backups that are not folded yet. */
    readonly backupsMiB: number,
    readonly draftMiB: number,
  ) {}

  static async read(store: BackupStore, source: Source, vm: string): Promise<Holding> {
    const inPools = await Promise.all(store.pools.map((pool) => store.listWithExpired(vm, pool)));
    const own = inPools.flat().filter(({ manifest }) => manifest.pulled?.source === source.id);
    const listed = inOrder(own.filter(({ isExpired }) => !isExpired), ({ manifest }) => manifest.follows);
    const described = await store.describe(listed);
    const backups = listed.flatMap((stored, index) => {
      const shown = described[index];
      const { pulled } = stored.manifest;
      return shown && pulled ? { stored, shown, pulled } : [];
    });
    const backupsMiB = own.reduce((sum, backup) => sum + chargedMiB(backup), 0);
    return new Holding(store, source, vm, backups, backupsMiB, await store.writtenMiB(draftOf(source, vm)));
  }

  /** Those without known damage. */
  get sound(): readonly HeldBackup[] {
    return this.backups.filter(({ shown }) => shown.flaw === "");
  }

  /** Why nothing of the VM is pruned, or empty. */
  get alert(): string {
    const anomaly = this.backups.map(({ stored }) => anomalyOf(stored)).find((one) => one);
    if (anomaly) return anomalyText(anomaly);
    const isVanished = this.#latestHas(VANISHED) && !this.#latestHas(RETIRED);
    return isVanished ? "the source no longer has any backup of it" : "";
  }

  get summary(): HeldVm {
    const shown = this.backups.map(({ shown }) => shown);
    const test = shown.flatMap(({ test }) => test ?? []).sort((a, b) => a.time - b.time).at(-1);
    return {
      vm: this.vm,
      name: shown.at(-1)?.vmdef.name.slice(0, NAME_MAX) ?? "",
      taken: shown.findLast((backup) => isComplete(backup) && !backup.doubt)?.taken ?? 0,
      tested: test?.time ?? 0,
      passed: test?.passed ?? false,
      backups: shown.length,
      size: this.backupsMiB + this.draftMiB,
      alert: this.alert,
      arrived: this.backups.at(-1)?.pulled.arrived ?? 0,
    };
  }

  /** What retention drops, the newest first. */
  get unretained(): readonly StoredBackup[] {
    const { keep, timezone } = this.source;
    if (this.alert !== "") return [];
    // Each kind is counted by itself, so that neither partial nor doubtful backups displace good ones.
    const kindOf = (shown: Backup): string => backupState(shown) === "complete" ? "good" : "lesser";
    const counted = this.backups.map(({ stored, shown, pulled }) => (
      { ...shown, stored, scheduled: true, job: kindOf(shown), taken: pulled.counted }
    ));
    const dropped = new Set(
      ["good", "lesser"].flatMap((job) => unretainedBackups(counted, { keep, timezone, job })),
    );
    // The latest one tells where the next pull goes on.
    return counted.slice(0, -1).filter((one) => dropped.has(one)).map(({ stored }) => stored).reverse();
  }

  /** Records whether the source still lists the VM. Returns whether that is news. */
  async markListed(isListed: boolean): Promise<boolean> {
    const latest = this.backups.at(-1)?.stored;
    if (latest === undefined || isListed !== this.#latestHas(VANISHED)) return false;
    if (isListed) { for (const marker of [RETIRED, VANISHED]) await this.store.removeState(latest, marker); }
    else await this.store.writeState(latest, VANISHED, new Uint8Array());
    return true;
  }

  /** Ends the alert. Only what has arrived so far is accepted. */
  async accept(): Promise<void> {
    for (const { stored } of this.backups) {
      if (anomalyOf(stored)) await this.store.writeState(stored, ACCEPTED, new Uint8Array());
    }
    const latest = this.backups.at(-1)?.stored;
    if (latest && this.#latestHas(VANISHED)) await this.store.writeState(latest, RETIRED, new Uint8Array());
  }

  #latestHas(marker: string): boolean {
    return this.backups.at(-1)?.stored.files?.includes(marker) ?? false;
  }
}

/** Even an empty backup counts, so that the quota also bounds their number. */
function chargedMiB({ manifest: { disks, checksums } }: StoredBackup): number {
  const stateBytes = STATE_FILES.reduce((sum, file) => sum + (checksums?.[file]?.length ?? 0), 0);
  return Math.max(1, disks.reduce((sum, { physical }) => sum + physical, Math.floor(stateBytes / 2 ** 20)));
}
