// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Mounted } from "../../../support/mounted.ts";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const OVA = "/vms/ds/a.ova";

/** Makes an archive of the files that a line of the shell writes, and imports its file "disk". */
async function imported({ vms, shared }: VmHost, size: number, line: string): Promise<string> {
  await using dir = await TempDir.create();
  await run("sh", "-c", `cd ${dir.path} && ${line} && tar cf ${shared.at(OVA)} *`);
  const osdisk = diskAt("/vms/ds/new.qcow2", { size, source: `${OVA}/disk` });
  return await vms.create({ vmdef: { ...SMALL_VMDEF, osdisk }, host: "", ova: OVA });
}

Deno.test("an OVA is only imported if its manifest is true", async () => {
  await using host = await VmHost.start();
  const make = (then: string) =>
    imported(host, 5, `head -c 5000000 /dev/urandom > disk && openssl sha1 disk > a.mf && ${then}`);
  const flaws = [
    ["printf xy | dd of=disk bs=1 seek=4999998 conv=notrunc 2>&1", /a different checksum for "disk"/],
    ["echo 'SHA1(lost)= 00' >> a.mf", /"lost", which the archive lacks/],
    ["openssl sha1 disk >> a.mf", /twice/],
    ["openssl md5 disk > a.mf", /not an SHA-1/],
  ] as const;
  for (const [flaw, why] of flaws) await assert.rejects(make(flaw), why);
  await assert.rejects(host.storage.images.add({ name: "a", from: OVA, checksum: "" }), /not an SHA-1/);
  assert.deepEqual(await host.shared.names(), ["a.ova"]);
  await make("echo text > b.ovf && sha256sum --tag b.ovf >> a.mf");
});

Deno.test("a small OVA that unpacks to much does not fill the pool", async () => {
  await using host = await VmHost.start();
  const { shared, storage } = host;
  await using _pool = await Mounted.tmpfs(shared.at("/vms/ds"), "400m");
  const compress = "qemu-img convert -O vmdk -o subformat=streamOptimized";
  const bomb = `head -c 420M /dev/zero | tr '\\0' x > .raw && ${compress} .raw disk`;
  // A pool that had run full would give the error no_space instead.
  const limit = /File too large|took more than 38\d MiB/;
  await assert.rejects(imported(host, 420, bomb), limit);
  await assert.rejects(storage.images.add({ name: "a", from: OVA, checksum: "" }), limit);
  assert.ok((await storage.room.freeMiB() ?? 0) > 390);
});
