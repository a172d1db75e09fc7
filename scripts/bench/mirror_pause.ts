// SPDX-License-Identifier: GPL-2.0-or-later
import { NumberingGuest } from "../../tests/lab/support/numbering_guest.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";
import { pausesDuring } from "./support/snapshot_pause.ts";

const TARGET_MS = 1_000;
/** Each such stretch of a disk has a table of its own, which the scan has to read. */
const TABLE_MIB = 512;

/**
 * How long a guest is paused for the first scan of a mirror, on a QEMU that may lose writes without that.
 * Every table of the disk is in use, and none is in QEMU's cache.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("mirror_pause", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const rows: BenchRow[] = [];
  for (const [size, sizeMiB] of [["200 GiB", 200 * 2 ** 10], ["10 TiB", 10 * 2 ** 20]] as const) {
    // With discard, the larger disk takes longer to clear than virtxd pauses a guest for.
    for (const job of ["merge", "move", ...size === "200 GiB" ? ["move with discard"] : []]) {
      const disk = "/vms/ds/db.qcow2";
      const settings = job === "move with discard" ? ",discard=yes" : "";
      const guest = await NumberingGuest.create(desk, "db", { disk, sizeMiB, settings, isUntested: true });
      if (job === "merge") await desk.must("virtx snapshot create db a");
      await guest.scatter(sizeMiB / TABLE_MIB, 0.01);
      await guest.start();
      const command = job === "merge"
        ? "snapshot delete db a --yes"
        : `vm move-disk db ${disk} /vms/ds/moved.qcow2`;
      // The job is cancelled after the first pause, since the rest of the copy is of no interest.
      const [ms = NaN] = await pausesDuring(
        desk,
        guest.uuid,
        `virtx ${command} & client=$!; until grep -q RESUME events; do sleep 0.2; done
        for id in $(virtx operation list -o json | grep -B9 '"running"' | grep -oP '"id": "\\K[^"]+'); do
          virtx operation cancel $id || true; done; wait $client || true`,
      );
      const name = `pause at the start of a ${job}, ${size}`;
      rows.push(size === "200 GiB" ? atMost(name, ms, "ms", TARGET_MS) : { name, value: ms, unit: "ms" });
      await desk.must("virtx vm kill db --yes; virtx vm delete db --storage --now --yes");
    }
  }
  return rows;
};

export default bench;
