// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskProvisioning } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { parseQcow2Header, QCOW2_HEADER_BYTES } from "../../../lib/storage/formats/qcow2.ts";
import { FORGERIES } from "../../support/hostile/hostile_images.ts";
import { run } from "../../support/run.ts";
import { diskAt, SharedStorage } from "../../support/shared_storage.ts";

/** Makes a qcow2 image by qemu-img with these further arguments, as /vms/ds/a.qcow2. */
async function image(shared: SharedStorage, ...more: string[]): Promise<string> {
  const path = shared.at("/vms/ds/a.qcow2");
  await run("qemu-img", "create", "-q", "-f", "qcow2", ...more, path, "64M");
  return path;
}

/** Inspects that image. */
function inspect(shared: SharedStorage) {
  return shared.storage().disks.inspect(diskAt("/vms/ds/a.qcow2"));
}

/** Overwrites bytes of a file. */
async function patch(path: string, at: number, ...bytes: number[]): Promise<void> {
  using file = await Deno.open(path, { write: true });
  await file.seek(at, Deno.SeekMode.Start);
  await file.write(Uint8Array.from(bytes));
}

for (
  const options of [
    "compat=0.10",
    "compat=1.1",
    "cluster_size=512",
    "cluster_size=2M",
    "extended_l2=on",
    "compression_type=zstd",
    "lazy_refcounts=on",
    "refcount_bits=64",
    "preallocation=metadata",
  ]
) {
  Deno.test(`a qcow2 image with ${options} is accepted, with its size`, async () => {
    await using shared = await SharedStorage.create();
    await image(shared, "-o", options);
    const { sizeMiB, prov, format, dirty } = await inspect(shared);
    const found = { sizeMiB, prov, format, dirty };
    assert.deepEqual(found, { sizeMiB: 64, prov: DiskProvisioning.thin, format: "qcow2", dirty: false });
  });
}

Deno.test("an image with internal snapshots is accepted", async () => {
  await using shared = await SharedStorage.create();
  const path = await image(shared);
  await run("qemu-img", "snapshot", "-c", "before", path);
  assert.equal((await inspect(shared)).sizeMiB, 64);
});

Deno.test("an image that makes QEMU open another file, or needs a key, is refused with the reason", async () => {
  await using shared = await SharedStorage.create();
  const base = shared.dir.at("base.raw");
  await run("qemu-img", "create", "-q", "-f", "raw", base, "64M");
  await image(shared, "-b", base, "-F", "raw");
  const refusal = (reason: RegExp) => ({ kind: "invalid", message: reason });
  await assert.rejects(
    inspect(shared),
    refusal(/^Cannot use disk "\/vms\/ds\/a\.qcow2": it has a backing file; make it one image first/),
  );
  await image(shared, "-o", `data_file=${base}`);
  await assert.rejects(inspect(shared), refusal(/it has an external data file$/));
  // Not by LUKS: for that qemu-img measures the CPU first, and gives up now and then.
  await image(
    shared,
    "--object",
    "secret,id=s,data=x",
    "-o",
    "encrypt.format=aes,encrypt.key-secret=s",
  );
  await assert.rejects(inspect(shared), refusal(/it is encrypted$/));
});

Deno.test("an image with a backing file on a server is refused, and that server is not asked", async () => {
  await using shared = await SharedStorage.create();
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let connections = 0;
  const accepting = listener.accept().then(() => connections++, () => {});
  const server = `127.0.0.1:${listener.addr.port}`;
  const json =
    `json:{"driver":"nbd","server":{"type":"inet","host":"127.0.0.1","port":"${listener.addr.port}"}}`;
  for (const base of [`nbd://${server}/disk`, `nbd:${server}`, `https://${server}/disk.raw`, json]) {
    await image(shared, "-u", "-F", "raw", "-b", base); // -u: without opening it
    await assert.rejects(inspect(shared), { kind: "invalid", message: /it has a backing file/ });
    await shared.storage().disks.measure("/vms/ds/a.qcow2");
  }
  listener.close();
  await accepting;
  assert.equal(connections, 0);
});

Deno.test("the backing file of an image is found, however its name is written", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const path = "/vms/ds/a.qcow2";
  assert.equal(await storage.paths.backingFile(path), undefined);
  await image(shared);
  assert.equal(await storage.paths.backingFile(path), undefined);
  const base = "/vms/ds/base.raw";
  const json = `json:{"driver":"raw","file":{"driver":"file","filename":"${base}"}}`;
  for (const name of [base, "base.raw", "../ds/base.raw", `file:${base}`, json]) {
    await image(shared, "-u", "-F", "raw", "-b", name); // -u: without opening it
    assert.equal((await storage.paths.backingFile(path))?.path, base, name);
  }
  const link = "/vms/ds/link.qcow2";
  await Deno.symlink(shared.at(path), shared.at(link));
  assert.equal((await storage.paths.backingFile(link))?.path, base);
});

Deno.test("an image is measured whatever its backing file, but an impossible size is refused", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const path = await image(shared, "-u", "-F", "raw", "-b", "base.raw");
  const { size, blocks } = await Deno.stat(path);
  const expected = { capacity: 64 << 20, allocation: (blocks ?? 0) * 512, physical: size };
  assert.deepEqual(await storage.disks.measure("/vms/ds/a.qcow2"), expected);
  await patch(path, 24, 0x80);
  await assert.rejects(storage.disks.measure("/vms/ds/a.qcow2"), {
    kind: "invalid",
    message: /out of bounds$/,
  });
  await patch(path, 0, 0);
  await assert.rejects(storage.disks.measure("/vms/ds/a.qcow2"), {
    kind: "invalid",
    message: /no qcow2 header$/,
  });
  await assert.rejects(storage.disks.measure("/vms/ds/none.raw"), {
    kind: "invalid",
    message: /no regular file$/,
  });
});

Deno.test("an image that is marked dirty is told", async () => {
  await using shared = await SharedStorage.create();
  const path = await image(shared, "-o", "lazy_refcounts=on");
  await patch(path, 79, 1);
  assert.equal((await inspect(shared)).dirty, true);
});

Deno.test("forged qcow2 headers are refused, each for its reason", async (t) => {
  await using shared = await SharedStorage.create();
  for (const { what, at, bytes, reason } of FORGERIES) {
    await t.step(what, async () => {
      const path = await image(shared);
      await patch(path, at, ...bytes);
      await assert.rejects(inspect(shared), { kind: "invalid", message: reason });
    });
  }
});

Deno.test("a header that is cut short anywhere is refused", async () => {
  await using shared = await SharedStorage.create();
  const path = await image(shared);
  const whole = await Deno.readFile(path);
  for (let length = 0; length < 104; length++) {
    assert.throws(() => parseQcow2Header(whole.slice(0, length), length), VirtxError, `${length} bytes`);
  }
  assert.equal(parseQcow2Header(whole.slice(0, QCOW2_HEADER_BYTES), whole.length).virtualBytes, 64 << 20);
});

Deno.test("a raw disk on which the guest wrote a qcow2 header is still raw, with the size of its file", async () => {
  await using shared = await SharedStorage.create();
  const image = shared.at("/vms/ds/a.raw");
  await run("qemu-img", "create", "-q", "-f", "qcow2", "-b", "/etc/passwd", "-F", "raw", image, "1G");
  await Deno.truncate(image, 3 << 20);
  const facts = await shared.storage().disks.inspect(diskAt("/vms/ds/a.raw"));
  assert.deepEqual([facts.format, facts.sizeMiB, facts.prov], ["raw", 3, DiskProvisioning.thin]);
});

Deno.test("an ISO image is raw, sizes are rounded up, and what is empty or no file is refused", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  await Deno.writeFile(shared.at("/vms/ds/cd.iso"), new Uint8Array(2048));
  const { format, sizeMiB, physicalMiB } = await storage.disks.inspect(diskAt("/vms/ds/cd.iso"));
  assert.deepEqual({ format, sizeMiB, physicalMiB }, { format: "raw", sizeMiB: 1, physicalMiB: 1 });
  await Deno.writeFile(shared.at("/vms/ds/empty.raw"), new Uint8Array());
  await Deno.mkdir(shared.at("/vms/ds/dir.raw"));
  await run("mkfifo", shared.at("/vms/ds/fifo.raw"));
  for (
    const [name, message] of [
      ["empty.raw", /it is empty/],
      ["dir.raw", /not a regular file/],
      ["fifo.raw", /not a regular file/],
      ["none.raw", /it does not exist/],
      ["none/none.raw", /it does not exist/],
    ] as const
  ) {
    await assert.rejects(storage.disks.inspect(diskAt(`/vms/ds/${name}`)), { kind: "invalid", message });
  }
});
