// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { QemuImg, type QemuImgOptions } from "../../../lib/storage/qemu_img.ts";
import { until } from "../../../scripts/lab/until.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { OperationHandle } from "../../../lib/vm/operations/operation_handle.ts";
import { run } from "../../support/run.ts";

const IMAGE = { format: "qcow2", sizeMiB: 1, thick: false } as const;

/** A shell script in place of qemu-img, with a new empty file for an image. */
class Script implements AsyncDisposable {
  private constructor(readonly dir: TempDir) {}

  /** @param body gets the paths of other files in its directory */
  static async create(body: (at: (name: string) => string) => string): Promise<Script> {
    const dir = await TempDir.create();
    const program = `#!/bin/sh\n${body((name) => dir.at(name))}\n`;
    await Deno.writeTextFile(dir.at("qemu-img"), program, { mode: 0o755 });
    await Deno.writeTextFile(dir.at("image"), "");
    return new Script(dir);
  }

  qemuImg(options: Partial<QemuImgOptions> = {}): QemuImg {
    return new QemuImg({
      program: this.dir.at("qemu-img"),
      concurrency: 1,
      timeoutMs: 60_000,
      files: new LocalFiles(),
      log: silentLogger,
      ...options,
    });
  }

  get image() {
    return { ...IMAGE, path: this.dir.at("image") };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.dir[Symbol.asyncDispose]();
  }
}

Deno.test("a qemu-img that cannot be killed does not keep others from running, and its caller waits for it", async () => {
  // Like a process in the midst of a call that hangs, it has not ended until what it left behind lets go of
  // its output.
  await using script = await Script.create((at) => `case "$*" in
  *7M) /bin/sh -c ': >"${at("begun")}"; until [ -e "${at("end")}" ]; do /bin/sleep 0.05; done' & wait ;;
  *) env >"${at("environment")}"; pwd >>"${at("environment")}" ;;
esac`);
  const { dir, image } = script;
  const qemuImg = script.qemuImg({ graceMs: 100 });
  const cancel = new AbortController();
  let ended = false;
  const stuck = qemuImg.create({ ...image, sizeMiB: 7 }, cancel.signal).finally(() => {
    ended = true;
  });
  const refused = assert.rejects(stuck, { kind: "cancelled" });
  const other = qemuImg.create(image);
  await until("the first to have begun", () => Deno.stat(dir.at("begun")).catch(() => undefined), 60_000, 5);
  cancel.abort();
  await other;
  assert.equal(ended, false);
  await Deno.writeTextFile(dir.at("end"), "");
  await refused;
  // The shell itself adds PWD and the like.
  const environment = (await Deno.readTextFile(dir.at("environment"))).trim().split("\n");
  assert.deepEqual(environment.filter((line) => !/^(PWD|OLDPWD|SHLVL|_)=/.test(line)), ["LC_ALL=C", "/"]);
});

Deno.test("cancelling a qemu-img that has ended, but has left a process behind, does no harm", async () => {
  await using script = await Script.create((at) =>
    `(until [ -e "${at("end")}" ]; do /bin/sleep 0.05; done) & echo $$ >"${at("pid")}"`
  );
  const { dir, image } = script;
  const cancel = new AbortController();
  const cancelled = assert.rejects(script.qemuImg().create(image, cancel.signal), { kind: "cancelled" });
  await until(
    "it to have ended",
    async () => {
      const pid = (await Deno.readTextFile(dir.at("pid")).catch(() => "")).trim();
      return pid !== "" && await Deno.stat(`/proc/${pid}`).then(() => undefined, () => true) || undefined;
    },
    60_000,
    5,
  );
  cancel.abort();
  await Deno.writeTextFile(dir.at("end"), "");
  await cancelled;
});

Deno.test("qemu-img is not started if the file is gone by then, or the caller has cancelled it", async () => {
  await using script = await Script.create((at) => `: >"${at("ran")}"`);
  const { dir, image } = script;
  const qemuImg = script.qemuImg();
  await assert.rejects(qemuImg.create({ ...image, path: dir.at("gone") }), {
    kind: "unavailable",
    message: /its file is missing/,
  });
  await assert.rejects(qemuImg.create(image, AbortSignal.abort()), { kind: "cancelled" });
  const cancel = new AbortController();
  const cancelled = assert.rejects(qemuImg.create(image, cancel.signal), { kind: "cancelled" });
  cancel.abort(); // while the file is opened
  await cancelled;
  await assert.rejects(Deno.stat(dir.at("ran")), Deno.errors.NotFound);
  await qemuImg.create(image);
  await Deno.stat(dir.at("ran"));
});

Deno.test("qemu-img writes to the file that had the name at its start, and never follows a link", async () => {
  await using script = await Script.create((at) =>
    `mv "${at("image")}" "${at("moved")}"; ln -s victim "${at("image")}"; exec /usr/bin/qemu-img "$@"`
  );
  const { dir, image } = script;
  await Deno.writeTextFile(dir.at("victim"), "precious");
  const qemuImg = script.qemuImg();
  await qemuImg.create(image);
  assert.equal((await Deno.readTextFile(dir.at("moved"))).slice(0, 3), "QFI");
  await assert.rejects(qemuImg.create(image), { kind: "storage", message: /symbolic links/ });
  assert.equal(await Deno.readTextFile(dir.at("victim")), "precious");
});

Deno.test("qemu-img inherits no files, which would keep their file systems busy for as long as it runs", async () => {
  await using script = await Script.create((at) => `/bin/readlink /proc/$$/fd/* >"${at("open")}"; true`);
  const { dir, image } = script;
  await script.qemuImg().create(image);
  const open = (await Deno.readTextFile(dir.at("open"))).trim().split("\n");
  assert.deepEqual(open.filter((file) => file === image.path), []);
  assert.ok(open.includes("/dev/null"));
});

Deno.test("a qemu-img that takes too much memory, space or time is ended, and the error says why", async () => {
  for (
    const [what, message] of [
      ["tail /dev/zero", /took more than 1 GiB of memory$/],
      ["dd bs=1M if=/dev/zero of=$(dirname $0)/image", /took more than 66 MiB in a file$/],
      ["sh -c 'kill -XCPU $$'", /took more than 60 s of CPU time$/],
    ] as const
  ) {
    await using script = await Script.create(() => `exec ${what}`);
    await assert.rejects(script.qemuImg().create(script.image), { kind: "storage", message });
  }
  await using busy = await Script.create(() => "while :; do :; done");
  await assert.rejects(busy.qemuImg({ timeoutMs: 500 }).create(busy.image), { kind: "timeout" });
});

Deno.test("a copy that only reads outlasts the timeout, and ends when it stalls", async () => {
  using libc = Libc.open();
  await using script = await Script.create((at) => `while read line; do echo; done <"${at("pipe")}"`);
  await run("mkfifo", script.dir.at("pipe"));
  using pipe = await Deno.open(script.dir.at("pipe"), { read: true, write: true });
  let checks = 0;
  const files = new class extends LocalFiles {
    override activity(path: string, id: string): Promise<string> {
      if (++checks <= 6) pipe.writeSync(Uint8Array.of(10));
      return super.activity(path, id);
    }
  }(libc);
  const { image } = script;
  await assert.rejects(
    script.qemuImg({ files, timeoutMs: 2_000 }).fill(
      { file: image.path, format: "raw" },
      { ...image, maxMiB: 1 },
    ),
    { kind: "timeout", message: "qemu-img made no progress for 2 s (provision-timeout)" },
  );
  assert.ok(checks > 6, `it ended after ${checks} checks`);
});

Deno.test("short jobs pass long copies, and a copy that waits says for what", async () => {
  await using script = await Script.create(() => `case "$*" in *vmdk*) exec /bin/sleep 600 ;; esac`);
  const { image } = script, qemuImg = script.qemuImg();
  const source = { file: image.path, format: "raw" } as const, small = { ...source, physicalMiB: 1 };
  const [first, second] = [new OperationHandle(), new OperationHandle()];
  const [one, two] = [first, second].map(({ signal }) =>
    assert.rejects(qemuImg.convert(source, { ...image, format: "vmdk", maxMiB: 1 }, signal), {
      kind: "cancelled",
    })
  );
  await qemuImg.create(image);
  await qemuImg.create({ ...image, thick: true });
  await qemuImg.createOverlay(image.path, undefined, 512);
  await qemuImg.commit(small);
  assert.equal(await first.progress(), undefined);
  assert.match((await second.progress())?.waitsfor ?? "", /^other disk copies/);
  first.cancel();
  await one;
  await until(
    "the second to begin",
    async () => await second.progress() === undefined || undefined,
    60_000,
    5,
  );
  second.cancel();
  await two;
});

Deno.test("a chain of 32 images of 10 TiB is copied within the limits", async () => {
  await using dir = await TempDir.create();
  const qemuImg = new QemuImg({
    program: "qemu-img",
    concurrency: 1,
    timeoutMs: 600_000,
    files: new LocalFiles(),
    log: silentLogger,
  });
  for (const name of ["from", "to"]) {
    await run("qemu-img", "create", "-q", "-f", "qcow2", dir.at(name), "10T");
  }
  await run("qemu-io", "-c", "write -P 7 9T 64k", dir.at("from"));
  const layer = { file: dir.at("from"), format: "qcow2" } as const;
  await qemuImg.fill(
    { ...layer, bases: Array(31).fill(layer) },
    { path: dir.at("to"), format: "qcow2", maxMiB: 10 << 20 },
  );
  await run("qemu-io", "-c", "read -P 7 9T 64k", dir.at("to"));
});

Deno.test("unlocked content is copied and compared in every way without keeping a writer out", async () => {
  await using dir = await TempDir.create();
  const options = { program: "qemu-img", concurrency: 1, timeoutMs: 60_000, log: silentLogger };
  const qemuImg = new QemuImg({ ...options, files: new LocalFiles() });
  const bytes = 2 ** 20;
  const image = async (name: string) => {
    await run("qemu-img", "create", "-q", "-f", "qcow2", dir.at(name), String(bytes));
    return { file: dir.at(name), format: "qcow2", bytes, physicalMiB: 1 } as const;
  };
  const base = await image("base");
  await run("qemu-io", "-c", "write -q -P 7 0 64k", base.file);
  const locked = { ...await image("top"), bases: [base] };
  const content = { ...locked, isUnlocked: true };
  const writer = new Deno.Command("qemu-io", { args: [base.file], stdin: "piped", stdout: "piped" }).spawn();
  const prompt = writer.stdout.getReader();
  try {
    await prompt.read();
    await assert.rejects(qemuImg.isIdentical(locked, locked), { code: "disk_in_use" });
    const filled = await image("filled");
    await qemuImg.fill(content, { path: filled.file, format: "qcow2", maxMiB: 1 });
    const compressed = await image("compressed");
    await qemuImg.compress(content, { path: compressed.file, isIncrement: false, isOrdered: true });
    const ranges = await image("ranges");
    await qemuImg.copyRanges(content, ranges.file, [{ offset: 0, length: 2 ** 16 }]);
    for (const copy of [filled, compressed, ranges]) {
      assert.ok(await qemuImg.isIdentical(copy, content), copy.file);
    }
    assert.equal(await qemuImg.isIdentical(await image("empty"), content), false);
  } finally {
    await writer.stdin.close();
    await writer.status;
    await prompt.cancel();
  }
});
