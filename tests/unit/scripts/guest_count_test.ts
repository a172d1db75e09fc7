// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { delay } from "../../../lib/std/delay.ts";
import { countGuests } from "../../../scripts/lab/guest_count.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("a lab host's guests include no probe of QEMU, even while it ends", async () => {
  await using proc = await TempDir.create();
  const addProcess = async (pid: number, name: string, ...argv: string[]) => {
    await Deno.mkdir(proc.at(`${pid}`));
    await Deno.writeTextFile(proc.at(`${pid}/comm`), `${name}\n`);
    await Deno.writeTextFile(proc.at(`${pid}/cmdline`), argv.map((word) => `${word}\0`).join(""));
  };
  await addProcess(1, "libvirtd", "libvirtd");
  await addProcess(2, "qemu-system-x86", "qemu-system-x86_64", "-machine", "q35");
  await addProcess(3, "qemu-system-x86", "qemu-system-x86_64", "-machine", "none,accel=tcg");
  await addProcess(4, "qemu-system-x86");
  const ended = delay(100).then(() => Deno.remove(proc.at("4"), { recursive: true }));
  const [guests] = await Promise.all([countGuests(proc.path), ended]);
  assert.equal(guests, 1);

  await addProcess(5, "qemu-system-x86");
  assert.equal(await countGuests(proc.path), 2, "a guest that hangs at its end may still hold its disks");
});
