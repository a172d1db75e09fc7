// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes } from "node:crypto";
import { binaryBody } from "../../../../lib/http/body.ts";
import { parseChecksum } from "../../../../lib/model/storage/image.ts";
import { emptyIso } from "../../../support/imports/samples.ts";
import { Mounted } from "../../../support/mounted.ts";
import { run } from "../../../support/run.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { uploadPath } from "../../../../lib/storage/images/uploads.ts";

const sh = (shared: SharedStorage, line: string) => run("sh", "-ec", `cd ${shared.at("/vms/ds")}; ${line}`);
const from = (file: string, checksum = "") => ({ name: "a", from: `/vms/ds/${file}`, checksum });
const DATA = "seq 40000 > d.raw; truncate -s 1M d.raw; qemu-img convert -O qcow2 d.raw q";
const convert = (format: string) => `qemu-img convert -O ${format} d.raw $f`;

Deno.test("compressed and foreign images keep their data", async () => {
  await using shared = await SharedStorage.create();
  const { images } = shared.storage();
  await sh(shared, DATA);
  for (
    const [at, [file, format, line]] of ([
      ["a.qcow2.xz", "qcow2", "xz -1 < q > $f"],
      ["a.raw.gz", "raw", "gzip < d.raw > $f"],
      ["misnamed.vmdk", "qcow2", "zstd < q > $f"],
      ["a.bz2", "qcow2", "bzip2 < q > $f"],
      ["a.tar.lzo", "raw", "tar c d.raw | lzop > $f"],
      ["a.vdi", "vdi", convert("vdi")],
      ["a.vhd", "vhd", convert("vpc")],
      ["fixed.vhd", "raw", convert("vpc -o subformat=fixed")],
      ["flat.vmdk", "vmdk", convert("vmdk -o subformat=monolithicFlat")],
      [
        "split.vmdk",
        "vmdk",
        `truncate -s 2049M d.raw; echo end >> d.raw; ${convert("vmdk -o subformat=twoGbMaxExtentSparse")}`,
      ],
    ] as const).entries()
  ) {
    const request = { ...from(file, await sh(shared, `f=${file}; ${line}; sha256sum $f`)), name: `i${at}` };
    await images.checkAdd(request);
    assert.equal((await images.add(request)).source_format, format);
    await sh(shared, `qemu-img compare d.raw ${(await images.content(`i${at}`)).file}`);
  }
});

Deno.test("what is no whole disk is refused with its cause, and leaves nothing", async () => {
  await using shared = await SharedStorage.create();
  await using _pool = await Mounted.tmpfs(shared.at("/vms/ds"), "8m");
  const { images } = shared.storage();
  await sh(shared, `${DATA}; ln -s d.raw link.vmdk`);
  const extent = (name: string) => `printf '# Disk DescriptorFile\nRW 1 FLAT "${name}" 0\n'`;
  const mbr = String
    .raw`head -c 450 /dev/zero; printf '\203...\1\0\0\0\0\1'; head -c 50 /dev/zero; printf 'U\252'`;
  for (
    const [file, line, why] of [
      ["cut.qcow2", "head -c -1 q", /truncated/],
      ["cut.img", mbr, /truncated.* 131584/],
      ["cut.gz", "gzip < q | head -c -4", /damaged or truncated/],
      ["page.img", "echo '<!DOCTYPE html>'", /error page/],
      ["text.qcow2", "echo Not Found", /named .qcow2, but/],
      ["notes", "seq 999", /no known image format/],
      ["a.7z", String.raw`printf '7z\274\257'`, /7z archive/],
      ["bomb.raw.zst", "yes | head -c 20M | zstd", /unpacks to more than the \d MiB/],
      ["a.vmdk", extent("d.raw"), /not a flat or sparse .vmdk/],
      ["b.vmdk", extent("../ds/a.vmdk"), /outside/],
      ["c.vmdk", extent(shared.at("/vms/ds/a.vmdk")), /outside/],
      ["d.vmdk", extent("link.vmdk"), /folder lacks/],
    ] as const
  ) {
    await sh(shared, `(${line}) > ${file}`);
    await assert.rejects(images.add(from(file)), why, file);
  }
  await assert.rejects(
    images.add(from("q", "0".repeat(64))),
    /the file is corrupt, or the checksum is wrong/,
  );
  const stop = new AbortController();
  const cancelled = images.add(from("bomb.raw.zst"), { signal: stop.signal, progress: () => stop.abort() });
  await assert.rejects(cancelled, { code: "cancelled" });
  assert.equal(await sh(shared, "find .virtxd -type f"), "");
});

Deno.test("checksums are read as tools print them", () => {
  const digest = "ab".repeat(32);
  for (
    const form of [" #\n", "SHA256:#", "# *a b.img", "SHA256 (a.img) = #", "SHA2-256(a)= #", "sha-256=#"]
  ) {
    assert.deepEqual(parseChecksum(form.replace("#", digest)), { algorithm: "sha256", digest }, form);
  }
  for (const form of ["sha512:#", "#0", "# a\n# b"]) {
    assert.ok(!parseChecksum(form.replaceAll("#", digest)), form);
  }
});

Deno.test("an ISO stays a CD, and is kept while a VM has it", async () => {
  await using shared = await SharedStorage.create();
  const { images } = shared.storage();
  await Deno.writeFile(shared.at("/vms/ds/a.iso"), emptyIso());
  await sh(shared, "head -c -2048 a.iso > cut.iso");
  await assert.rejects(images.add(from("cut.iso")), /truncated/);
  const { iso = "" } = await images.add(from("a.iso"));
  await sh(shared, `cmp a.iso ${shared.at(iso)}`);
  await assert.rejects(images.add(from("a.iso")), { code: "duplicate" });
  await assert.rejects(images.content("a"), /--cdrom a/);
  await assert.rejects(images.delete("a", () => Promise.resolve(new Map([[iso, "web"]]))), /drive of web/);
  assert.deepEqual((await images.list()).map((image) => image.iso), [iso]);
  await images.delete("a", () => Promise.resolve(new Map()));
  assert.deepEqual(await images.list(), []);
});

Deno.test("an upload resumes without gaps, keeps to its size, and expires", async () => {
  await using shared = await SharedStorage.create();
  const { uploads } = shared.storage().images, data = new Uint8Array(randomBytes(13 << 20));
  const path = uploadPath("ada", "u");
  const put = async (offset: number, end?: number, size = data.length, id = "u") => {
    const request = new Request("http://localhost", { method: "PUT", body: data.subarray(offset, end) });
    await uploads.write(uploadPath("ada", id), { file: "a", offset, size }, binaryBody(request));
  };
  await put(0, 10);
  await assert.rejects(put(11, 12), /only 10 bytes/);
  await assert.rejects(put(10, 20, 15), /more than 15 bytes/);
  await assert.rejects(put(10, 20, 2 ** 49), { code: "no_space" });
  await assert.rejects(put(0, 1, 1, "../images"), { code: "invalid" });
  assert.deepEqual((await uploads.get(path)).files, [{ name: "a", size: 10, complete: false }]);
  await assert.rejects(Deno.stat(shared.at(`${path}/a`)), Deno.errors.NotFound);
  await put(5);
  await assert.rejects(put(0, 10), /has that file already/);
  await uploads.sweep();
  const file = shared.at(`${path}/a`);
  assert.equal(Buffer.compare(await Deno.readFile(file), data), 0);
  await Deno.utime(file, 1, 1);
  await uploads.sweep();
  assert.deepEqual(await uploads.list("ada"), []);
});
