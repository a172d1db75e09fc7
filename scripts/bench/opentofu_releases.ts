// SPDX-License-Identifier: GPL-2.0-or-later
import { PREVIOUS_RELEASE, versionBefore } from "../../tests/long/support/version_before.ts";
import { importedVms } from "./opentofu.ts";
import { atMostTimes, type Bench, type BenchRow, medianRow } from "./row.ts";

const ROUNDS = 3;

/** The CPU time of OpenTofu and its provider for a plan without changes, against the previous release. */
const bench: Bench = async () => {
  await using held = new AsyncDisposableStack();
  const tofu = await importedVms(held);
  await tofu.must(`cp written vms.tf && mkdir old && ln -s ${await versionBefore()} old/virtx`);
  await tofu.must("old/virtx --help"); // the first run unpacks it
  const cpuSecondsOf = async (program: string): Promise<number> => {
    const times = await tofu.must(
      `VIRTX_PROGRAM=${program} tofu plan -detailed-exitcode > plan.log && times`,
    );
    return times.matchAll(/(\d+)m([\d.]+)s/g).reduce(
      (sum, [, minutes, seconds]) => sum + 60 * Number(minutes) + Number(seconds),
      0,
    );
  };
  const rows: BenchRow[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const before = await cpuSecondsOf("$PWD/old/virtx");
    rows.push(
      atMostTimes(
        1.05,
        "CPU time of an unchanged plan",
        "s",
        await cpuSecondsOf("virtx"),
        PREVIOUS_RELEASE.version,
        before,
      ),
    );
  }
  return [medianRow(rows)];
};
export default bench;
