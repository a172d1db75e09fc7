// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SAFE_CHAIN_MAX } from "../../../../lib/model/storage/chain_limit.ts";
import { type Keep, retained } from "../../../../lib/model/storage/retention.ts";
import { placeholderManifest } from "../../../../lib/storage/backups/backup_manifest.ts";
import type { StoredBackup } from "../../../../lib/storage/backups/backup_store.ts";
import { BackupGraph } from "../../../../lib/storage/backups/fold_plan.ts";

const FULL = 1_000;
const INCREMENT = 15;
const DAYS = 365;

interface Link {
  readonly taken: number;
  length: number;
  isExpired: boolean;
}

function storedAs({ taken, length, isExpired }: Link, below: Link | undefined): StoredBackup {
  const parent = below && { name: `${below.taken}`, id: `${below.taken}` };
  const disks = [{ path: "disk", bytes: FULL, length, physical: 0, why: "", parent }];
  const manifest = { ...placeholderManifest(`${taken}`, taken), disks, checksums: {} };
  return { pool: "", vm: "", name: `${taken}`, damaged: [], isExpired, manifest };
}

/** A year of nightly runs whose changes never overlap. */
function simulate(keep: Keep): { longest: number; mostUsed: number; written: number } {
  const chain: Link[] = [];
  const result = { longest: 0, mostUsed: 0, written: 0 };
  const total = (links: readonly Link[]): number => links.reduce((sum, { length }) => sum + length, 0);
  for (let day = 0; day < DAYS; day++) {
    chain.push({ taken: day * 86_400_000, length: day === 0 ? FULL : INCREMENT, isExpired: false });
    result.written += total(chain.slice(-1));
    const kept = retained(chain.filter(({ isExpired }) => !isExpired), keep);
    for (const link of chain) link.isExpired = !kept.has(link);
    for (
      const { into, bases } of new BackupGraph(chain.map((link, at) => storedAs(link, chain[at - 1])))
        .dueFolds()
    ) {
      const top = chain.find(({ taken }) => taken === into.manifest.taken) ?? assert.fail();
      const merged = chain.splice(chain.indexOf(top) - bases.length, bases.length);
      assert.ok(merged.every(({ isExpired }) => isExpired));
      top.length = Math.min(FULL, total([top, ...merged]));
      result.written += top.length;
    }
    result.longest = Math.max(result.longest, chain.length);
    result.mostUsed = Math.max(result.mostUsed, total(chain));
  }
  return result;
}

Deno.test("folding keeps chains short and small, and writes less than weekly full backups", () => {
  const week = simulate({ last: 7 });
  assert.ok(week.mostUsed <= 1.5 * FULL + 7 * INCREMENT);
  for (const { longest, written } of [week, simulate({ daily: 7, weekly: 4, monthly: 6 })]) {
    assert.ok(longest < SAFE_CHAIN_MAX, `${longest} images`);
    assert.ok(written < 0.6 * DAYS * (FULL / 7 + INCREMENT), `${written} written`);
  }
});
