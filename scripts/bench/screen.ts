// SPDX-License-Identifier: GPL-2.0-or-later
import { dialScreen } from "../../lib/client/console.ts";
import { delay } from "../../lib/std/delay.ts";
import { MigrationCluster, Traveller } from "../../tests/lab/support/migration_cluster.ts";
import { Viewer } from "../../tests/lab/support/viewer.ts";
import { until } from "../lab/until.ts";
import { atMost, type Bench } from "./row.ts";
import { percentile } from "./support/stall.ts";

const MIGRATIONS = 6;

/** For how long a viewer at one host has no picture when the VM moves back and forth between two. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("the screen", "a lab needs root");
    return [];
  }
  await using hosts = await MigrationCluster.up(2);
  const traveller = await Traveller.idle(hosts.cluster, "web1");
  await traveller.start();
  const [endpoints, { signal }] = [[hosts.cluster.daemon(1).endpoint], new AbortController()];
  const view = async () => {
    const viewer = await Viewer.on(
      await dialScreen({ endpoints, uuid: traveller.vm, isViewOnly: true, headers: {}, signal }),
    );
    await viewer.look();
    return viewer;
  };
  const gapsMs: number[] = [];
  let viewer = await view();
  for (let n = 1; n <= MIGRATIONS; n++) {
    await traveller.begin(1 + n % 2);
    let lastSeen = performance.now();
    while (await viewer.look().catch(() => undefined) !== undefined) {
      lastSeen = performance.now();
      await delay(30);
    }
    viewer = await until("the picture", () => view().catch(() => undefined), 60_000, 50);
    gapsMs.push(performance.now() - lastSeen);
    await traveller.ended();
  }
  await viewer.leave();
  return [
    atMost("screen: median time without a picture in a migration", percentile(gapsMs, 0.5), "ms", 1_000),
    { name: "screen: longest time without a picture", value: Math.max(...gapsMs), unit: "ms" },
  ];
};
export default bench;
