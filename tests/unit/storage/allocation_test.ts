// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskProvisioning } from "../../../lib/model/enums.ts";
import { run } from "../../support/run.ts";
import { diskAt, SharedStorage } from "../../support/shared_storage.ts";

Deno.test("a sparse disk that is made thick keeps its data, and stays thick when it grows", async () => {
  await using shared = await SharedStorage.create();
  const { layers, disks } = shared.storage();
  const path = "/vms/ds/data.qcow2";
  const file = shared.at(path);
  await run("qemu-img", "create", "-f", "qcow2", "-o", "extended_l2=on,cluster_size=128k", file, "8M");
  await run("qemu-io", "-c", "write -P 7 0 1M", file);
  await layers.allocate(path);
  assert.ok(await layers.physicalMiB(path) >= 8);
  for (const size of [14, 40]) {
    await disks.resize(diskAt(path, { size, prov: DiskProvisioning.thick }), {});
    assert.ok(await layers.physicalMiB(path) >= size);
  }
  const before = await Deno.stat(file);
  await run("qemu-io", "-c", "read -P 7 0 1M", "-c", "read -P 0 1M 39M", "-c", "write 0 40M", file);
  assert.equal((await Deno.stat(file)).size, before.size);
  await run("qemu-img", "check", file);
});
