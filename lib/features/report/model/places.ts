// SPDX-License-Identifier: GPL-2.0-or-later
/** What each pool, target, vault and remote is known to have, and where that knowledge ends. */
import { isLocked } from "../../../model/storage/survival.ts";
import type { BackupTarget, VaultVm } from "../../../model/api.gen.ts";
import { type Facts, valueOf } from "./facts.ts";
import { utcText } from "./utc_text.ts";

export interface Copy {
  readonly kind: "backup" | "off-site" | "replica" | "vault";
  /** The pool, target, remote or vault. */
  readonly place: string;
  readonly taken: number;
  /** The paths of the disks and files that the VM had then, and that are not in it. */
  readonly lacks: readonly string[];
  /** Why it is not known whether it is still there, or has all disks. */
  readonly unconfirmed?: string | undefined;
}

export interface Drill {
  readonly place: string;
  readonly time: number;
  readonly passed: boolean;
}

type ByVm<T> = ReadonlyMap<string, readonly T[]>;

/** What one place knows of all VMs. */
export interface Place {
  /** Those that are neither damaged nor suspect. */
  readonly copies?: ByVm<Copy>;
  readonly drills?: ByVm<Drill>;
  /** Whether its copies are out of the cluster's reach, or why that is not known. */
  readonly isImmutable: boolean | string;
  /** Why it may have more than `copies` and `drills` say. */
  readonly gap?: string | undefined;
  /** The same for single VMs. */
  readonly vmGaps?: ReadonlyMap<string, string>;
  /** Whether it records drills. */
  readonly hasDrills?: boolean;
}

/**
 * What a copy lacks, for places that have no record of that. Undefined if no pool has the backup any more.
 */
type LacksOf = (vm: string, taken: number) => readonly string[] | undefined;

export function placesOf(facts: Facts): readonly Place[] {
  const local = new Map(
    valueOf(facts.backups)?.items.map(({ vm, taken, lacks }) => [`${vm} ${taken}`, lacks]),
  );
  const lacksOf: LacksOf = (vm, taken) => local.get(`${vm} ${taken}`);
  return [
    localPlace(facts),
    { isImmutable: false, hasDrills: true, gap: facts.unlisted },
    ...targetPlaces(facts, lacksOf),
    ...vaultPlaces(facts, lacksOf),
    ...replicaPlaces(facts),
  ];
}

/** A protected backup is not immutable: an administrator can end its protection. */
function localPlace({ backups }: Facts): Place {
  if ("unknown" in backups) {
    return { isImmutable: false, hasDrills: true, gap: `backups: ${backups.unknown}` };
  }
  const { items, missing } = backups.value;
  return {
    copies: byVm(
      items,
      ({ pool, taken, lacks, isTrusted }) => isTrusted ? [{ kind: "backup", place: pool, taken, lacks }] : [],
    ),
    drills: byVm(
      items,
      ({ pool, test }) => test ? [{ place: pool, time: test.time, passed: test.passed }] : [],
    ),
    isImmutable: false,
    hasDrills: true,
    gap: missing.length > 0 ? `this host cannot list the backups in ${missing.join(", ")}` : undefined,
  };
}

function targetPlaces({ targets, now }: Facts, lacksOf: LacksOf): readonly Place[] {
  if ("unknown" in targets) return [{ isImmutable: true, gap: `off-site targets: ${targets.unknown}` }];
  return targets.value.map(({ target, backups }) => {
    const isImmutable = immutabilityOf(target, now);
    if ("unknown" in backups) return { isImmutable, gap: `target ${target.name}: ${backups.unknown}` };
    const unrecorded = `target ${target.name} has backups of an older version, which may lack disks`;
    const copies = byVm(backups.value, ({ vm, taken, state, lacks: recorded }): Copy[] => {
      const lacks = recorded ?? lacksOf(vm, taken);
      if (state === "suspect" || state === "partial" && !lacks?.length) return [];
      const copy = { kind: "off-site", place: target.name, taken } as const;
      return [lacks ? { ...copy, lacks } : { ...copy, lacks: [], unconfirmed: unrecorded }];
    });
    return { isImmutable, copies };
  });
}

function immutabilityOf(
  target: BackupTarget,
  now: number,
): boolean | string {
  const { name, lockdays, appendonly } = target;
  if (lockdays) return isLocked(target, now) || `the locks in target ${name} have not been confirmed`;
  // The setting only keeps virtxd from deleting, and an administrator can turn it off.
  return appendonly && `only the server of target ${name} knows whether it enforces append-only`;
}

function vaultPlaces({ vaults, now }: Facts, lacksOf: LacksOf): readonly Place[] {
  const common = { isImmutable: true, hasDrills: true };
  if ("unknown" in vaults) return [{ ...common, gap: `vaults: ${vaults.unknown}` }];
  return vaults.value.flatMap(({ vault: { name: place }, held }) => {
    if (held === undefined) return [];
    if ("unknown" in held) return { ...common, gap: `vault ${place}: ${held.unknown}` };
    const { items, time, more, detailed, expires = Infinity } = held.value;
    const isCurrent = time > 0 && now <= expires;
    const lastWord = time === 0 ? "has not reported yet" : `last reported at ${utcText(time)}`;
    const stale = isCurrent ? undefined : `vault ${place} ${lastWord}`;
    const copiesOf = ({ vm, taken, incomplete }: VaultVm): Copy[] => {
      const copy = { kind: "vault", place, unconfirmed: stale } as const;
      if (incomplete) {
        const { taken, lacks, complete } = incomplete;
        return [{ ...copy, taken, lacks }, { ...copy, taken: complete, lacks: [] }];
      }
      const lacks = detailed ? [] : lacksOf(vm, taken);
      const unconfirmed = stale ?? `the stored receipt of vault ${place} does not report skipped disks`;
      return [lacks ? { ...copy, taken, lacks } : { ...copy, taken, lacks: [], unconfirmed }];
    };
    return {
      ...common,
      copies: byVm(items, (item) => copiesOf(item).filter(({ taken }) => taken > 0)),
      drills: byVm(items, ({ tested, passed }) => tested > 0 ? [{ place, time: tested, passed }] : []),
      gap: stale ?? (more ? `vault ${place} has more VMs than it can report` : undefined),
    };
  });
}

/**
 * This cluster writes its replicas. Only a remote's trash is out of reach, and it does not list that here.
 */
function replicaPlaces({ replicas, remotes }: Facts): readonly Place[] {
  if ("unknown" in replicas) return [{ isImmutable: false, gap: `replicas: ${replicas.unknown}` }];
  const sent = replicas.value.filter(({ role, atremote }) => role === "source" && atremote !== "absent");
  return Array.from(Map.groupBy(sent, ({ remote }) => remote), ([place, all]) => {
    const remote = valueOf(remotes)?.find(({ name }) => name === place);
    const mayHoldPoints = "unknown" in remotes ||
      remote !== undefined && remote.peertrashdays !== 0 && remote.peershare !== "admin";
    return {
      isImmutable: mayHoldPoints &&
        `only remote ${place} knows which points of a replica it holds in a trash`,
      // Only the VM's host knows the time, and may be down or have just started.
      vmGaps: new Map(
        all.filter(({ synced }) => synced === 0)
          .map(({ uuid }) => [uuid, `the age of some replicas at remote ${place} is not known`]),
      ),
      copies: new Map(
        all.filter(({ synced }) => synced > 0).map(({ uuid, synced, difference, atremote }) => {
          const unconfirmed = difference
            ? `replicas at remote ${place} have failed their verification`
            : atremote === "present"
            ? undefined
            : `remote ${place} has not confirmed that it still has its replicas`;
          return [uuid, [{ kind: "replica", place, taken: synced, lacks: [], unconfirmed }]];
        }),
      ),
    };
  });
}

function byVm<Item extends { readonly vm: string }, T>(
  items: readonly Item[],
  entriesOf: (item: Item) => readonly T[],
): ByVm<T> {
  return new Map(
    Map.groupBy(items, ({ vm }) => vm).entries().map(([vm, own]) => [vm, own.flatMap(entriesOf)]),
  );
}
