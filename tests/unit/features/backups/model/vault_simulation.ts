// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A source and its vault without storage. A disk is a list of blocks, and no two writes give the same block.
 */
import { pendingBackups } from "../../../../../lib/features/backups/model/vault.ts";
import type {
  DataChange,
  VaultBackup,
  VaultRule,
} from "../../../../../lib/features/backups/model/vault_guard.ts";
import { nextName } from "../../../../../lib/model/storage/backup_order.ts";
import { isTrusted, judgeBackup, type Verdict } from "../../../../../lib/model/storage/backup_verdict.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";

export const DAY_MS = 86_400_000;
const BLOCK_BYTES = 1 << 18;
/** The data from which on a vault promises to notice its loss. */
const JUDGED_BLOCKS = 4;

export interface SimulatedDisk {
  /** What it really is. The source can change all the rest. */
  readonly identity: number;
  id: string;
  path: string;
  isSkipped: boolean;
  /** 0 is empty. */
  blocks: number[];
}

export interface Made {
  readonly name: string;
  readonly id: string;
  readonly taken: number;
  readonly verdict: Verdict;
  readonly disks: readonly SimulatedDisk[];
}

export type Held = VaultBackup & { readonly made: Made };

/** The decisions of a vault. */
export interface Rules {
  arrive(made: Made, arrival: Held, held: readonly Held[], rule: VaultRule): Promise<readonly Held[]>;
  dropped(held: readonly Held[], rule: VaultRule): readonly Held[];
  /** What `vault pull --latest` takes. */
  latest(listed: readonly Held[]): readonly Held[];
}

export function changeOf(earlier: SimulatedDisk | undefined, later: SimulatedDisk | undefined): DataChange {
  const bytes = (counts: (block: number, now: number) => boolean): number =>
    BLOCK_BYTES *
    (earlier?.blocks.filter((block, at) => block && counts(block, later?.blocks[at] ?? 0)).length ?? 0);
  return {
    before: bytes(() => true),
    erased: bytes((_, now) => now === 0),
    overwritten: bytes((block, now) => now !== 0 && now !== block),
  };
}

/** All that the API of a cluster lets its administrator do to a VM and its backups. */
export class Source {
  disks: SimulatedDisk[] = [];
  backups: Made[] = [];
  skewMs = 0;
  #serial = 0;

  constructor(private readonly random: () => number) {
    for (const blocks of [64, 12]) this.addDisk(blocks);
  }

  below(count: number): number {
    return Math.floor(this.random() * count);
  }

  get anyDisk(): SimulatedDisk {
    return this.disks[this.below(this.disks.length)] as SimulatedDisk;
  }

  unique(): string {
    return `${++this.#serial}`;
  }

  addDisk(blocks: number): SimulatedDisk {
    const disk = {
      identity: ++this.#serial,
      id: this.unique(),
      path: this.unique(),
      isSkipped: false,
      blocks: [],
    };
    this.disks.push(disk);
    this.write(disk, 0, blocks);
    return disk;
  }

  write(disk: SimulatedDisk, first: number, count: number, isErasing = false): void {
    for (let at = first; at < first + count; at++) disk.blocks[at] = isErasing ? 0 : ++this.#serial;
  }

  backUp(now: number, excluded?: SimulatedDisk, doubt?: string): void {
    const copied = this.disks.filter((disk) => disk !== excluded && !disk.isSkipped);
    const [osdisk, ...others] = this.disks.map(({ id, path, isSkipped }) => (
      { ...SMALL_VMDEF.osdisk, id, path, skip_backup: isSkipped }
    ));
    if (osdisk === undefined || copied.length === 0) return;
    const taken = now + this.skewMs;
    this.backups.push({
      name: nextName(this.backups.map(({ name }) => name), taken).name,
      id: this.unique(),
      taken,
      verdict: judgeBackup({ vmdef: { ...SMALL_VMDEF, osdisk, disks: others }, disks: copied, doubt }),
      disks: copied.map((disk) => ({ ...disk, blocks: [...disk.blocks] })),
    });
    this.backups = this.backups.slice(-40);
  }
}

/** A vault, and what it has promised. */
export class Vault {
  held: readonly Held[] = [];
  #promises: { readonly disk: SimulatedDisk; readonly day: number }[] = [];
  readonly #lastCopies = new Map<number, SimulatedDisk>();

  constructor(private readonly rules: Rules, readonly rule: VaultRule) {}

  get hasAlert(): boolean {
    return this.held.some(({ anomaly }) => anomaly);
  }

  async pull(source: Source, now: number): Promise<void> {
    const known = this.held.map(({ made, counted }) => ({ ...made, arrived: counted }));
    for (const made of pendingBackups(source.backups, known, now) as Made[]) {
      const marks = { isAccepted: false, isPinned: false, isProtected: false };
      const arrival = {
        ...made,
        ...marks,
        name: made.id,
        made,
        taken: Math.min(made.taken, now),
        counted: now,
      };
      this.held = await this.rules.arrive(made, arrival, this.held, this.rule);
      for (const disk of this.hasAlert || !isTrusted(made.verdict.state) ? [] : made.disks) {
        this.#promises.push({ disk, day: Math.floor(now / DAY_MS) });
        this.#lastCopies.set(disk.identity, disk);
      }
    }
    const dropped = new Set(this.rules.dropped(this.held, this.rule));
    this.held = this.held.filter((backup) => !dropped.has(backup));
  }

  /** An administrator agrees to the loss, which ends all promises. */
  accept(): void {
    this.held = this.held.map((one) => ({
      ...one,
      anomaly: undefined,
      verdict: one.made.verdict,
      isAccepted: true,
    }));
    this.#promises = [];
    this.#lastCopies.clear();
  }

  /** The first promise that is broken, if any. They also hold during an alert. */
  brokenPromise(now: number): string | undefined {
    const trusted = this.held.filter(({ verdict }) => isTrusted(verdict.state));
    const copies = trusted.flatMap(({ made }) => made.disks);
    const isLost = (disk: SimulatedDisk): boolean =>
      disk.blocks.filter(Boolean).length >= JUDGED_BLOCKS && !copies.findLast((copy) => {
        const { before, erased, overwritten } = changeOf(disk, copy);
        return erased + overwritten <= before / 2;
      });
    if (this.#lastCopies.values().some(isLost)) return "the last copy of a disk is gone";
    const today = Math.floor(now / DAY_MS);
    this.#promises = this.#promises.filter(({ day }) => today - day < (this.rule.keep.daily ?? 0));
    if (this.#promises.some(({ disk }) => isLost(disk))) return "a copy is gone before its time";
    const taken = this.rules.latest(this.held).flatMap(({ made }) => made.disks);
    const has = (disks: readonly SimulatedDisk[], id: string | undefined) =>
      disks.some((disk) => disk.id === id);
    const isMissed = trusted.at(-1)?.verdict.disks.some(({ id }) => has(copies, id) && !has(taken, id));
    return isMissed ? "--latest misses a disk" : undefined;
  }
}
