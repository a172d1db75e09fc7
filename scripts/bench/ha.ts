// SPDX-License-Identifier: GPL-2.0-or-later
import { deadAfterS, type LeaseTiming } from "../../lib/model/lease.ts";
import { HA_PATIENCE_MS, haStatus } from "../../tests/lab/support/ha_status.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { untilJoined } from "../../tests/lab/support/leased_lab.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { GuestConsole } from "../lab/guest_console.ts";
import { labHasFixedFireTimeout, withFireTimeout } from "../lab/sanlock.ts";
import { until } from "../lab/until.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";

/** The times of sanlock, and in how many seconds the guest is to be up again. */
type Profile = LeaseTiming & { readonly goalS: number };

/**
 * The stop-watch of high availability, for benchmarks.md: from a power cut to the "up" of a Linux
 * guest on another host. The tests in tests/long/features/ha print the times of the other faults.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("high availability", "a lab needs root");
    return [];
  }
  const profiles: readonly Profile[] = await labHasFixedFireTimeout()
    ? [{ ioTimeoutS: 2, fireTimeoutS: 60, goalS: 90 }]
    : [{ ioTimeoutS: 2, fireTimeoutS: 10, goalS: 35 }, { ioTimeoutS: 2, fireTimeoutS: 30, goalS: 60 }];
  const rows: BenchRow[] = [];
  for (const profile of profiles) rows.push(...await powerCut(profile));
  return rows;
};
export default bench;

async function powerCut({ goalS, ...timing }: Profile): Promise<readonly BenchRow[]> {
  await using lab = await TestLab.up({
    hosts: 2,
    watchdog: true,
    prepare: withFireTimeout(timing.fireTimeoutS),
  });
  const args = ["--lease-io-timeout", String(timing.ioTimeoutS)];
  await using cluster = await LabCluster.start(lab, { args });
  await untilJoined(cluster);
  const cli = await CliHost.set(cluster);
  const vm = await cli.createGuest("web");
  await cli.boot(vm);
  await cli.must("virtx ha enable web");
  const when = async (what: string, holds: () => Promise<boolean>) => {
    await until(what, async () => await holds() || undefined, HA_PATIENCE_MS, 200);
    return performance.now();
  };
  const isShown = async () => (await haStatus(cluster, 2)).vms[0]?.state === "running";
  await when("virt2 to watch the VM", isShown);

  const began = performance.now();
  await lab.host(1).crash();
  // The log is watched, because a request for the status would make the host look sooner than it does by
  // itself.
  const logged = (text: string) =>
    when(text, () => Promise.resolve(cluster.daemon(2).process.output.includes(text)));
  const expired = await logged("sanlock calls the lease of a host dead");
  const dead = await logged("a host is dead");
  const started = await logged("high availability: restarted");
  await using terminal = await GuestConsole.open(lab.host(2), vm);
  await terminal.up();
  const up = performance.now();
  const name = `HA, dead after ${deadAfterS(timing)} s: power cut →`;
  const seconds = (at: number) => (at - began) / 1_000;
  return [
    { name: `${name} sanlock says dead`, value: seconds(expired), unit: "s" },
    { name: `${name} proof`, value: seconds(dead), unit: "s" },
    { name: `${name} QEMU runs`, value: seconds(started), unit: "s" },
    atMost(`${name} the guest is up`, seconds(up), "s", goalS),
  ];
}
