// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { run } from "../../support/run.ts";
import { SharedStorage } from "../../support/shared_storage.ts";

const qemuImg = (...args: string[]) => run("qemu-img", ...args);
const fromFile = (name: string, file: string) => ({ name, from: `/vms/ds/${file}`, checksum: "" });

/** Storage with data.raw, which has 2 MiB of random data. */
async function withData(): Promise<
  { shared: SharedStorage; at: (name: string) => string } & AsyncDisposable
> {
  const shared = await SharedStorage.create();
  const at = (name: string) => shared.at(`/vms/ds/${name}`);
  await run("dd", "if=/dev/urandom", `of=${at("data.raw")}`, "bs=1M", "count=2");
  return { shared, at, [Symbol.asyncDispose]: () => shared[Symbol.asyncDispose]() };
}

async function unfinished(shared: SharedStorage): Promise<string> {
  return await run("find", shared.root, "-path", "*/work/*/*");
}

const noUsers = () => Promise.resolve(new Map<string, string>());

Deno.test("an image keeps its data, whatever its format and its name", async () => {
  await using scene = await withData();
  const { shared, at } = scene;
  const { images } = shared.storage();
  for (const format of ["raw", "qcow2", "vmdk", "vhdx"]) {
    await qemuImg("convert", "-f", "raw", "-O", format, at("data.raw"), at("some.img"));
    assert.equal((await images.add(fromFile(format, "some.img"))).size, 2);
    await qemuImg("compare", at("data.raw"), (await images.content(format)).file);
  }
  await qemuImg("convert", "-O", "vmdk", "-o", "subformat=streamOptimized", at("data.raw"), at("one.vmdk"));
  await run("tar", "-C", at(""), "-cf", at("one.ova"), "one.vmdk");
  await images.add(fromFile("ova", "one.ova"));
  await qemuImg("compare", at("data.raw"), (await images.content("ova")).file);
  await images.delete("raw", noUsers);
  assert.deepEqual((await images.list()).map(({ name }) => name), ["ova", "qcow2", "vhdx", "vmdk"]);
  await assert.rejects(images.delete("raw", noUsers), { code: "no_such_image" });
  await assert.rejects(images.delete("..", noUsers), { code: "no_such_image" });
  assert.equal(await unfinished(shared), "");
});

Deno.test("a file that would make QEMU read another one becomes no image", async () => {
  await using scene = await withData();
  const { shared, at } = scene;
  const { images } = shared.storage();
  await qemuImg("create", "-f", "qcow2", "-F", "raw", "-b", at("data.raw"), at("backed"));
  await qemuImg("create", "-f", "qcow2", "-o", `data_file=${at("other")}`, at("external"), "1M");
  await qemuImg("create", "-f", "vmdk", "-o", "subformat=monolithicFlat", at("descriptor"), "1M");
  await qemuImg("create", "-f", "vmdk", at("parent.vmdk"), "1M");
  await qemuImg("create", "-f", "vmdk", "-F", "vmdk", "-b", at("parent.vmdk"), at("child"));
  await Deno.symlink("/etc/passwd", at("link"));
  await Deno.symlink("/etc", at("etc"));
  await run("tar", "-C", at(""), "-cf", at("packed"), "backed");
  await run("tar", "-C", at(""), "-cf", at("cut"), "data.raw");
  await Deno.truncate(at("cut"), 4_096);
  await run("gzip", "-k", at("backed"));
  for (
    const file of [
      "backed",
      "external",
      "descriptor",
      "child",
      "link",
      "etc/passwd",
      "packed",
      "cut",
      "backed.gz",
    ]
  ) {
    await assert.rejects(images.add(fromFile("bad", file)), {
      kind: file === "etc/passwd" ? "storage" : "invalid",
    }, file);
  }
  assert.deepEqual(await images.list(), []);
  assert.equal(await unfinished(shared), "");
});

Deno.test("a raw disk is never read in a format that its guest has forged, nor while it changes", async () => {
  await using scene = await withData();
  const { shared, at } = scene;
  await qemuImg("create", "-f", "qcow2", at("guest.raw"), "1G");
  await assert.rejects(shared.storage().images.add(fromFile("a", "guest.raw")), /named .raw, but .* qcow2/);
  const writing = at("writing-qemu-img");
  await Deno.writeTextFile(writing, `#!/bin/sh\necho >> ${at("data.raw")}\nexec qemu-img "$@"\n`, {
    mode: 0o755,
  });
  await assert.rejects(
    shared.storage({ qemuImg: writing }).images.add(fromFile("b", "data.raw")),
    /has changed/,
  );
});

Deno.test("of two hosts that add the same name at once, one succeeds", async () => {
  await using scene = await withData();
  for (const n of [1, 2]) await Deno.copyFile(scene.at("data.raw"), scene.at(`${n}.raw`));
  const both = Promise.withResolvers<void>();
  let converted = 0;
  const fault = async (point: string) => {
    if (point !== "image.converted") return;
    if (++converted === 2) both.resolve();
    await both.promise;
  };
  const results = await Promise.all(
    [1, 2].map((n) =>
      scene.shared.storage({ hostUuid: crypto.randomUUID(), fault }).images.add(fromFile("base", `${n}.raw`))
        .then(() => "added", (error) => error.code)
    ),
  );
  assert.deepEqual(results.sort(), ["added", "duplicate"]);
  assert.equal(await unfinished(scene.shared), "");
});

Deno.test("a download counts only with its checksum, and the secrets in its URL are told to nobody", async () => {
  await using scene = await withData();
  const { images } = scene.shared.storage();
  const data = await Deno.readFile(scene.at("data.raw"));
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    ({ url }) => url.includes("/a.img") ? new Response(data) : new Response(null, { status: 404 }),
  );
  const url = `http://127.0.0.1:${server.addr.port}`;
  const checksum = createHash("sha256").update(data).digest("hex");
  const add = (from: string, checksum: string) =>
    images.add({ name: "a", from: `${from}?key=canary`, checksum });
  const fails = (why: RegExp) => ({ message }: Error) => why.test(message) && !message.includes("canary");
  await assert.rejects(
    add(`${url}/a.img`, "0".repeat(64)),
    fails(new RegExp(`download is corrupt.*${checksum.slice(0, 12)}, not 0{12}.; try again`)),
  );
  await assert.rejects(add(`${url}/b.img`, checksum), fails(/answers 404/));
  await assert.rejects(add("http://me:canary@127.0.0.1:1/a.img", checksum), fails(/^Cannot add image/));
  assert.equal((await add(`${url}/a.img`, checksum)).origin, `${url}/a.img`);
  await qemuImg("compare", scene.at("data.raw"), (await images.content("a")).file);
  assert.equal(await unfinished(scene.shared), "");
});

Deno.test("what a crash has left is removed, but not the files of running tasks and of other hosts", async () => {
  await using shared = await SharedStorage.create();
  const left = await (await shared.storage().workDirectories.open()).file("left");
  const foreign = await (await shared.storage({ hostUuid: crypto.randomUUID() }).workDirectories.open()).file(
    "foreign",
  );
  const { workDirectories } = shared.storage();
  const running = await (await workDirectories.open()).file("running");
  await workDirectories.sweep();
  const files = await unfinished(shared);
  assert.deepEqual([left, foreign, running].map((path) => files.includes(path)), [false, true, true]);
});
