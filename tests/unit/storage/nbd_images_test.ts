// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Images } from "../../../lib/storage/nbd/images.ts";
import { must } from "../../../scripts/command.ts";
import { SharedStorage } from "../../support/shared_storage.ts";

const MIB = 1 << 20;

Deno.test("qemu-nbd shows a chain's data, and takes writes that its bitmap records", async () => {
  const directory = await Deno.makeTempDir();
  await using _cleanup = { [Symbol.asyncDispose]: () => Deno.remove(directory, { recursive: true }) };
  const images = new Images(`${directory}/sockets`);
  const base = { file: `${directory}/base.qcow2`, format: "qcow2" } as const;
  const top = { file: `${directory}/top.qcow2`, format: "qcow2", bases: [base] } as const;
  await must([
    "sh",
    "-ec",
    `cd ${directory}
    for image in base top; do qemu-img create -q -f qcow2 $image.qcow2 5G; done
    qemu-io -c 'write -P 7 1M 2M' base.qcow2
    qemu-img bitmap --add top.qcow2 changed`,
  ]);
  {
    await using image = await images.open(top, { access: "write" });
    await image.write({ offset: 4_096 * MIB, length: 512 }, new Uint8Array(512).fill(9));
    await image.write({ offset: MIB, length: MIB }, undefined);
    await assert.rejects(image.write({ offset: image.bytes, length: 512 }, undefined), /errno/);
    await image.flush();
    await assert.rejects(images.open(top, { access: "write" }), /lock/);
  }
  await using image = await images.open(top, { access: "peek" });
  const bytes = new Uint8Array(2_048).fill(1);
  await image.read(bytes, 2 * MIB - 1_024);
  assert.deepEqual(bytes, new Uint8Array(2_048).fill(7, 1_024));
  assert.deepEqual(await image.data({ offset: 0, length: image.bytes }), [
    { offset: 2 * MIB, length: MIB },
    { offset: 4_096 * MIB, length: MIB / 4 },
  ]);
  await using shared = await SharedStorage.create();
  await Deno.copyFile(top.file, shared.at("/vms/ds/top.qcow2"));
  const { layers, qemuImg } = shared.storage();
  assert.equal(await layers.changes(["/vms/ds/top.qcow2"], "other"), undefined);
  const changes = await layers.changes(["/vms/ds/top.qcow2"], "changed") ?? assert.fail();
  // A backup may rewrite the file's bitmaps while a cycle is still sending what they marked.
  await qemuImg.bitmap(shared.at("/vms/ds/top.qcow2"), "remove", "changed");
  assert.deepEqual((await Array.fromAsync(changes())).flat(), [
    { offset: MIB, length: MIB },
    { offset: 4_096 * MIB, length: 65_536 },
  ]);
});
