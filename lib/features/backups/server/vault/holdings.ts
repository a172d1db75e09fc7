// SPDX-License-Identifier: GPL-2.0-or-later
/** What a vault holds of a source. The backups and their markers are the only record of it. */
import type { Backup } from "../../../../model/storage/backup.ts";
import { STORED_STATE_FILES } from "../../../../storage/backups/tpm_files.ts";
import { anomalyText } from "../../../../model/storage/backup_anomaly.ts";
import { inOrder } from "../../../../model/storage/backup_order.ts";
import {
  isGood,
  isRestorable,
  isTrusted,
  judgeBackup,
  lackedPaths,
} from "../../../../model/storage/backup_verdict.ts";
import type { Pulled } from "../../../../storage/backups/backup_manifest.ts";
import type { BackupStore, StoredBackup } from "../../../../storage/backups/backup_store.ts";
import { ACCEPTED, anomalyOf, directoryOf } from "../../../../storage/backups/layout.ts";
import { overdueAt, PAUSE_MAX_S } from "../../model/vault.ts";
import { lastGoodCopies, openAnomaly, type VaultBackup } from "../../model/vault_guard.ts";
import { droppedBackups } from "../../model/vault_retention.ts";
import { type Receipt, RECEIPT_PATHS_MAX } from "../../schema/vault_protocol.ts";
import type { Source } from "../../schema/vaults.ts";
import { draftOf } from "./drafts.ts";
import { isSelected } from "./selection.ts";

/** On a VM's latest backup: the source has no backup of the VM any more, and an administrator knows. */
const VANISHED = "vanished";
const RETIRED = "retired";
/** On a VM's latest backup: the time at which the source says that the next one is due. */
const DUE = "due";
/** An administrator knows that no newer copy of its disks has come. */
const STOPPED = "stopped";
/** The guard has found that its successor must not displace it. */
export const PINNED = "pinned";
const NAME_MAX = 64;

export interface HeldBackup extends VaultBackup {
  readonly stored: StoredBackup;
  readonly shown: Backup;
  readonly pulled: Pulled;
}

/** What is remembered of a VM between pulls. */
export interface HeldVm {
  /** What the source may know. */
  readonly receipt: Receipt["items"][number];
  readonly name: string;
  readonly backups: number;
  readonly size: number;
  readonly alert: string;
  readonly arrived: number;
  readonly isSelected: boolean;
  /** When the disk that has waited longest got its last copy, and the source's next due time or 0. */
  readonly awaited: { readonly since: number; readonly due: number } | undefined;
}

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
    private readonly due: number,
  ) {}

  static async read(store: BackupStore, source: Source, vm: string): Promise<Holding> {
    const inPools = await Promise.all(store.pools.map((pool) => store.listWithExpired(vm, pool)));
    const own = inPools.flat().filter(({ manifest }) => manifest.pulled?.source === source.id);
    const listed = inOrder(own.filter(({ isExpired }) => !isExpired), ({ manifest }) => manifest.follows);
    const described = new Map((await store.describe(listed)).map((shown) => [directoryOf(shown), shown]));
    const backups = listed.flatMap((stored) => {
      const shown = described.get(directoryOf(stored));
      const { pulled } = stored.manifest;
      return shown && pulled ? heldBackup(stored, shown, pulled) : [];
    });
    const backupsMiB = own.reduce((sum, backup) => sum + chargedMiB(backup), 0);
    const draftMiB = await store.writtenMiB(draftOf(source, vm));
    const latest = backups.at(-1)?.stored;
    const due = latest && has(latest, DUE) ? await store.readState(latest, DUE) : undefined;
    const dueTime = Number(new TextDecoder().decode(due)) || 0;
    return new Holding(store, source, vm, backups, backupsMiB, draftMiB, dueTime);
  }

  /** Those without known damage. */
  get sound(): readonly HeldBackup[] {
    return this.backups.filter(({ verdict }) => isRestorable(verdict.state));
  }

  /** Why nothing of the VM is pruned, or empty. */
  get alert(): string {
    const anomaly = openAnomaly(this.backups);
    if (anomaly) return anomalyText(anomaly);
    const isVanished = this.#latestHas(VANISHED) && !this.#latestHas(RETIRED);
    return isVanished ? "the source no longer has any backup of it" : "";
  }

  /**
   * Whether the vault's settings still choose the VM as it knows it. The source cannot change that unseen.
   */
  get isSelected(): boolean {
    const latest = this.backups.at(-1);
    return latest === undefined || isSelected(this.source, this.vm, latest.shown.vmdef);
  }

  get summary(): HeldVm {
    const { alert, isSelected } = this;
    const latest = this.backups.at(-1);
    const since = Math.min(...this.#awaitingSuccessors.map(({ pulled }) => pulled.arrived));
    const isAwaited = since < Infinity && isSelected && alert === "" && !this.#latestHas(RETIRED);
    return {
      receipt: this.#receipt,
      name: latest?.shown.vmdef.name.slice(0, NAME_MAX) ?? "",
      backups: this.backups.length,
      size: this.backupsMiB + this.draftMiB,
      alert,
      arrived: latest?.pulled.arrived ?? 0,
      isSelected,
      awaited: isAwaited ? { since, due: this.due } : undefined,
    };
  }

  /** What retention drops, the newest first. */
  get unretained(): readonly StoredBackup[] {
    return this.alert === "" ? droppedBackups(this.backups, this.source).map(({ stored }) => stored) : [];
  }

  /** Records whether the source still lists the VM. Returns whether that is news. */
  async markListed(isListed: boolean): Promise<boolean> {
    const latest = this.backups.at(-1)?.stored;
    if (latest === undefined || isListed !== this.#latestHas(VANISHED)) return false;
    if (isListed) { for (const marker of [RETIRED, VANISHED]) await this.store.removeState(latest, marker); }
    else await this.store.writeState(latest, VANISHED, new Uint8Array());
    return true;
  }

  /** Records the source's word that the next backup is not due for so many seconds, if that matters. */
  async markPause(seconds: number, now: number): Promise<void> {
    const { expect } = this.source;
    const latest = this.backups.at(-1)?.stored;
    const { awaited } = this.summary;
    if (latest === undefined || awaited === undefined || expect === 0 || seconds > PAUSE_MAX_S) return;
    const due = now + 1_000 * seconds;
    // A VM that is off is put off again at each pull, and that should not cost a write each time.
    const gainMs = overdueAt({ ...awaited, due }, expect) - overdueAt(awaited, expect);
    if (gainMs > 1_000 * expect / 4) {
      await this.store.writeState(latest, DUE, new TextEncoder().encode(`${due}`));
    }
  }

  /** Ends the alert, and the wait for backups that are overdue. Only what has arrived so far is accepted. */
  async accept(now: number): Promise<void> {
    const mark = ({ stored }: HeldBackup, marker: string): Promise<void> =>
      this.store.writeState(stored, marker, new Uint8Array());
    const { expect } = this.source;
    if (this.alert === "") {
      for (const backup of this.#awaitingSuccessors) {
        if (now > overdueAt({ since: backup.pulled.arrived, due: this.due }, expect)) {
          await mark(backup, STOPPED);
        }
      }
    }
    for (const backup of openAnomaly(this.backups) ? this.backups : []) {
      if (backup.anomaly || backup.tracks === undefined) await mark(backup, ACCEPTED);
    }
    const latest = this.backups.at(-1);
    if (latest && this.#latestHas(VANISHED)) await mark(latest, RETIRED);
  }

  /** The backups with the last good copy of a disk. */
  get #awaitingSuccessors(): readonly HeldBackup[] {
    const backups = new Set(lastGoodCopies(this.backups).map(({ backup }) => backup));
    return [...backups].filter(({ stored }) => !has(stored, STOPPED));
  }

  get #receipt(): HeldVm["receipt"] {
    const test = this.backups.flatMap(({ shown }) => shown.test ?? []).sort((a, b) => a.time - b.time).at(-1);
    const trusted = this.backups.filter(({ verdict }) => isTrusted(verdict.state));
    const good = trusted.findLast(({ verdict }) => isGood(verdict.state));
    const best = good ?? trusted.at(-1);
    const complete = trusted.findLast(({ verdict }) => lackedPaths(verdict).length === 0);
    return {
      vm: this.vm,
      taken: good?.taken ?? 0,
      tested: test?.time ?? 0,
      passed: test?.passed ?? false,
      ...best && best !== complete && {
        incomplete: {
          taken: best.taken,
          lacks: lackedPaths(best.verdict).slice(0, RECEIPT_PATHS_MAX),
          complete: complete?.taken ?? 0,
        },
      },
    };
  }

  #latestHas(marker: string): boolean {
    const latest = this.backups.at(-1);
    return latest !== undefined && has(latest.stored, marker);
  }
}

function heldBackup(stored: StoredBackup, shown: Backup, pulled: Pulled): HeldBackup {
  return {
    stored,
    shown,
    pulled,
    name: stored.name,
    verdict: judgeBackup(shown),
    taken: shown.taken,
    counted: pulled.counted,
    tracks: pulled.tracks,
    anomaly: anomalyOf(stored),
    isAccepted: has(stored, ACCEPTED),
    isPinned: has(stored, PINNED),
    isProtected: shown.protected ?? false,
  };
}

function has({ files }: StoredBackup, marker: string): boolean {
  return files?.includes(marker) ?? false;
}

/** Even an empty backup counts, so that the quota also bounds their number. */
function chargedMiB({ manifest: { disks, checksums } }: StoredBackup): number {
  const stateBytes = STORED_STATE_FILES.reduce((sum, file) => sum + (checksums?.[file]?.length ?? 0), 0);
  return Math.max(1, disks.reduce((sum, { physical }) => sum + physical, Math.floor(stateBytes / 2 ** 20)));
}
