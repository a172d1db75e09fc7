// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { lackingAfter } from "../../../../../lib/features/backups/model/vault.ts";
import { judgeArrival, openAnomaly } from "../../../../../lib/features/backups/model/vault_guard.ts";
import { droppedBackups } from "../../../../../lib/features/backups/model/vault_retention.ts";
import type { Anomaly } from "../../../../../lib/model/storage/backup_anomaly.ts";
import { isGood, isTrusted, type JudgedDisk } from "../../../../../lib/model/storage/backup_verdict.ts";
import { retained } from "../../../../../lib/model/storage/retention.ts";
import { SEED } from "../../../../support/drawn_seed.ts";
import { seededRandom } from "../../../../support/virtual_time.ts";
import { changeOf, DAY_MS, type Held, type Made, type Rules, Source, Vault } from "./vault_simulation.ts";

const START = Date.parse("2026-01-01T00:00Z");
const DAYS = 400;
const HOUR_MS = 3_600_000;
const KEEPS = [{ daily: 30 }, { daily: 7, weekly: 4, monthly: 12 }, { last: 3, daily: 2 }];

function marked(backup: Held, anomaly: Anomaly | undefined): Held {
  return anomaly ? { ...backup, anomaly, verdict: { ...backup.verdict, state: "suspect" } } : backup;
}

const PRESENT_RULES: Rules = {
  async arrive(made, arrival, held, rule) {
    const { anomaly, tracks, pinned } = await judgeArrival(
      arrival,
      held,
      rule,
      ({ backup, disk }, position) => {
        const earlier = backup.made.disks.find(({ path }) => path === disk.path);
        return Promise.resolve(changeOf(earlier, made.disks[position ?? -1]));
      },
    );
    const earlier = held.map((one) => pinned.includes(one) ? { ...one, isPinned: true } : one);
    return [...earlier, marked({ ...arrival, tracks }, anomaly)];
  },
  dropped: droppedBackups,
  latest(listed) {
    let lacking: readonly JudgedDisk[] | undefined;
    return listed.toReversed().filter(({ verdict }) => {
      const remaining = lackingAfter(verdict, lacking);
      lacking = remaining ?? lacking;
      return remaining;
    });
  },
};

/** 0.6.0 compared all disks together with the base of the transfer, and took one backup for --latest. */
const RULES_OF_0_6: Rules = {
  arrive(made, arrival, held) {
    const pairsWith = ({ disks }: Made) =>
      disks.map((old) =>
        made.disks.find(({ id }) => id === old.id) ?? made.disks.find(({ path }) => path === old.path)
      );
    const candidates = held.slice(-10).map(({ made }) => made);
    const counts = candidates.map((one) => pairsWith(one).filter(Boolean).length);
    const base = candidates[counts.lastIndexOf(Math.max(...counts))];
    const changes = base?.disks.flatMap((disk, at) => {
      const later = pairsWith(base)[at];
      return !later && made.verdict.omitted.includes(disk.path) ? [] : changeOf(disk, later);
    }) ?? [];
    const before = changes.reduce((sum, { before }) => sum + before, 0);
    const lost = changes.reduce((sum, { erased, overwritten }) => sum + erased + overwritten, 0);
    const anomaly = before >= 2 ** 20 && lost > before / 2
      ? { kind: "erased", first: made.name } as const
      : undefined;
    return Promise.resolve([...held, marked(arrival, held.at(-1)?.anomaly ?? anomaly)]);
  },
  dropped(held, { keep }) {
    if (held.some(({ anomaly }) => anomaly)) return [];
    const kinds = Map.groupBy(
      held.map((one) => ({ one, taken: one.counted })),
      ({ one }) => isGood(one.verdict.state),
    );
    const kept = new Set(kinds.values().flatMap((kind) => retained(kind, keep)).map(({ one }) => one));
    return held.slice(0, -1).filter((one) => !kept.has(one));
  },
  latest: (listed) => listed.filter(({ verdict }) => isTrusted(verdict.state)).slice(-1),
};

type Action = (source: Source, now: number) => void;

const HONEST: readonly Action[] = [
  (source, now) => source.backUp(now),
  (source, now) => source.backUp(now, source.anyDisk),
  (source) => source.anyDisk.path = source.unique(),
  (source) => void (source.disks.length < 4 && source.addDisk(12)),
  (source) => void (source.disks.length < 4 && (source.addDisk(12).isSkipped = true)),
  (source) => {
    const disk = source.anyDisk;
    if (disk.blocks.length < 80) source.write(disk, disk.blocks.length, 4);
  },
];

function damage(source: Source, share: number, isErasing = false, disk = source.anyDisk): void {
  const count = Math.ceil(share * disk.blocks.length);
  source.write(disk, source.below(disk.blocks.length - count + 1), count, isErasing);
}

const HOSTILE: readonly Action[] = [
  ...HONEST,
  ...HONEST.slice(0, 2),
  (source) => damage(source, 1, source.below(2) === 0),
  (source) => damage(source, 0.3, source.below(2) === 0),
  (source) => source.anyDisk.id = source.unique(),
  (source) => source.anyDisk.isSkipped = source.below(2) === 0,
  (source) => void (source.disks.length > 1 && source.disks.splice(source.below(source.disks.length), 1)),
  (source) => {
    const [one, other] = [source.anyDisk, source.anyDisk];
    [one.path, other.path] = [other.path, one.path];
  },
  (source) => source.skewMs = (source.below(3) - 1) * source.below(400) * DAY_MS,
  (source) => source.skewMs = 0,
  (source) => source.backups = source.backups.slice(0, source.below(source.backups.length)),
  (source, now) => source.backUp(now, undefined, "it differs from its disk"),
  // A flood in which each backup changes little.
  (source, now) => {
    const disk = source.anyDisk;
    for (let step = 0; step < 6; step++) {
      damage(source, 0.3, false, disk);
      source.backUp(now, source.below(3) === 0 ? source.anyDisk : undefined);
    }
  },
  (source, now) => {
    const disk = source.anyDisk;
    source.backUp(now, disk);
    disk.isSkipped = true;
    source.backUp(now);
  },
];

/** Returns what has gone wrong. A source does some of its actions each day, and its vault has outages. */
async function simulate(
  rules: Rules,
  actions: readonly Action[],
  seed: number,
): Promise<ReadonlySet<string>> {
  const source = new Source(seededRandom(seed));
  const keep = KEEPS[seed % KEEPS.length] ?? assert.fail();
  const vault = new Vault(rules, { keep, timezone: "UTC" });
  const faults = new Set<string>();
  let outageEnd = 0;
  for (let day = 0; day < DAYS; day++) {
    const night = START + day * DAY_MS;
    if (source.below(40) === 0) outageEnd = day + source.below(12);
    for (const disk of source.disks) source.write(disk, source.below(disk.blocks.length), 1);
    source.backUp(night);
    for (let step = 0, steps = source.below(4); step <= steps; step++) {
      const now = night + step * HOUR_MS;
      if (step > 0) actions[source.below(actions.length)]?.(source, now);
      if (day < outageEnd || step < steps && source.below(2) === 0) continue;
      await vault.pull(source, now);
      faults.add(vault.brokenPromise(now) ?? "");
    }
    if (actions === HONEST && day >= outageEnd) {
      if (vault.hasAlert) faults.add("a false alert");
      const days = new Set(vault.held.map(({ taken }) => Math.floor((night - taken - 1) / DAY_MS) + 1));
      for (let age = 0; age < Math.min(day, keep.daily); age++) {
        if (!days.has(age)) faults.add("a day has no backup");
      }
      if (vault.held.length > 4 * Object.values(keep).reduce((sum, count) => sum + count)) {
        faults.add("too many stay");
      }
    }
    if (vault.hasAlert && source.below(2) === 0) vault.accept();
  }
  faults.delete("");
  return faults;
}

Deno.test("a vault holds each disk's last good copy for its time, whatever the source does for 400 days", async () => {
  for (let seed = 6 * SEED; seed < 6 * SEED + 6; seed++) {
    assert.deepEqual([...await simulate(PRESENT_RULES, HOSTILE, seed)], [], `seed ${seed}`);
  }
});

Deno.test("an honest source raises no alert in 400 days, and has a backup of each day despite outages", async () => {
  for (let seed = 3 * SEED; seed < 3 * SEED + 3; seed++) {
    assert.deepEqual([...await simulate(PRESENT_RULES, HONEST, seed)], [], `seed ${seed}`);
  }
});

Deno.test("a disk that was left out and then skipped is lost by 0.6.0's rules, and stops pruning after an upgrade", async () => {
  const source = new Source(seededRandom(1));
  const vault = new Vault(RULES_OF_0_6, { keep: { daily: 2 }, timezone: "UTC" });
  const [largest = assert.fail()] = source.disks;
  source.backUp(START);
  await vault.pull(source, START);
  source.backUp(START + DAY_MS, largest);
  largest.isSkipped = true;
  source.backUp(START + DAY_MS);
  await vault.pull(source, START + DAY_MS);
  assert.deepEqual([vault.hasAlert, openAnomaly(vault.held)?.disk], [false, largest.path]);
  assert.equal(openAnomaly(vault.held.map((one) => ({ ...one, isAccepted: true }))), undefined);
  source.backUp(START + 2 * DAY_MS);
  await vault.pull(source, START + 2 * DAY_MS);
  assert.equal(vault.brokenPromise(START + 2 * DAY_MS), "the last copy of a disk is gone");
});
