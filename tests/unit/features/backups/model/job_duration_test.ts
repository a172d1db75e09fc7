// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import {
  diskRatesMiB,
  jobDurationS,
  outlastsInterval,
} from "../../../../../lib/features/backups/model/job_duration.ts";

const GIB = 2 ** 30;

Deno.test("a job's limit is divided by the disks' sizes, and a small disk still advances", () => {
  const disks = [{ bytes: 300 * GIB }, { bytes: 100 * GIB }, { bytes: 0 }];
  assert.deepEqual([...diskRatesMiB(disks, 40).values()], [30, 10, 1]);
  assert.equal(diskRatesMiB(disks, 0).size, 0);
});

Deno.test("a job's duration follows its data, and under a limit also its holes", () => {
  const sparse = { bytes: 10 * GIB, mib: 100 };
  for (
    const [disks, bandwidthMiB, seconds] of [
      [[], 10, 0],
      [[sparse], 0, 2],
      [[sparse, sparse], 0, 4],
      [[sparse], 10, 1_024],
      [[{ ...sparse, changedMiB: 400 }], 10, 40],
      [[{ ...sparse, mib: 0, changedMiB: 0 }], 10, 0],
      // Each disk only gets its half of the limit.
      [[{ ...sparse, changedMiB: 400 }, { ...sparse, changedMiB: 0 }], 10, 80],
      [[{ bytes: 10 * GIB, mib: 10_000 }], 10_000, 200],
    ] as const
  ) assert.equal(jobDurationS(disks, bandwidthMiB), seconds, JSON.stringify([disks, bandwidthMiB]));
});

Deno.test("a job delays a replica if it takes longer than the interval, and more than a moment", () => {
  assert.equal(outlastsInterval(31, 30), true);
  assert.equal(outlastsInterval(30, 30), false);
  assert.equal(outlastsInterval(12, 10), false);
  assert.equal(outlastsInterval(3 * 3_600, 86_400), false);
});
