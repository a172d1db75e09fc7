// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { KernelGuest } from "../../scripts/kernel_guest/guest.ts";
import { ensureOnly } from "../../scripts/packages.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { commandsOf, follow } from "../long/support/procedures.ts";

Deno.test("the manual's LUKS commands encrypt a pool, and unlock it again", async () => {
  await ensureOnly(silentProgress, ["cryptsetup-bin"]);
  await using guest = await KernelGuest.boot({ name: "virt1", memoryMiB: 256 });
  const runBlock = (block: number): Promise<string> =>
    follow(
      commandsOf("Encrypt", block).filter((line) => !line.startsWith("virtx")),
      (line) => guest.must(`DM_DISABLE_UDEV=1 ${line}`, { stdin: "a passphrase\n", timeoutMs: 180_000 }),
    );
  await guest.must(`modprobe -a loop dm_crypt xts ecb aes_generic algif_skcipher crc32c_generic ext4
    truncate -s 32M /share/disk; ln -s $(losetup --find --show /share/disk) /dev/sdb`);
  await runBlock(0);
  await guest.must(`echo confidential >/vms/ds/vault/file
    umount /vms/ds/vault; DM_DISABLE_UDEV=1 cryptsetup close vault; sync`);
  const disk = await Deno.readTextFile(`${guest.share}/disk`);
  assert.ok(disk.startsWith("LUKS") && !disk.includes("confidential"));
  await runBlock(1);
  assert.equal(await guest.must("cat /vms/ds/vault/file"), "confidential\n");
});
