// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { AtomicDirectory } from "../../../lib/posix/atomic_directory.ts";
import { until } from "../../../scripts/lab/until.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { errnoCode } from "../../../lib/posix/errno.ts";
import type { Files } from "../../../lib/posix/files.ts";
import { THE_FILE } from "../../../lib/posix/file_programs.ts";
import { type FileRequest, LISTENING } from "../../../lib/posix/files_port.ts";
import { replyTo } from "../../../lib/posix/files_reply.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { RemoteFiles } from "../../../lib/posix/remote_files.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { LookingFiles, ThriftyWorker } from "../../../lib/posix/thrifty_worker.ts";
import { settlesWithin } from "../../../lib/std/timeout.ts";
import { run } from "../../support/run.ts";
import { Tree } from "../../../lib/posix/tree.ts";
import { TempDir } from "../../support/temp_dir.ts";

const HUNG_MS = 2_000;
/** More than the number of open calls. */
const MANY = 40;

const PROGRAM = new URL("../../../main.ts", import.meta.url);

/** A directory as a storage. */
class Share implements AsyncDisposable {
  readonly health = new Health();
  readonly files: RemoteFiles;
  returns = 0;
  readonly defects: string[] = [];

  private constructor(readonly dir: TempDir, worker: () => Worker, hungMs: number) {
    this.files = new RemoteFiles({
      root: dir.path,
      worker,
      health: this.health,
      mounts: () => [{ id: "7", path: dir.at("pool") }],
      log: { ...silentLogger, defect: (message, error) => this.defects.push(`${message}: ${error}`) },
      hungMs,
    });
    this.files.onReturn(() => this.returns++);
  }

  static async create(worker?: () => Worker, hungMs = HUNG_MS): Promise<Share> {
    const dir = await TempDir.create();
    if (worker) return new Share(dir, worker, hungMs);
    const share = new Share(dir, () => new Worker(PROGRAM, { type: "module" }), hungMs);
    // On a busy machine its start takes longer than a hang takes to be known.
    await until("the Worker to answer", () => share.files.lstat(dir.path).catch(() => undefined), 60_000);
    share.returns = 0;
    return share;
  }

  /** A FIFO: opening it for reading hangs in open(2) until {@link release}. */
  async fifo(name = "fifo"): Promise<string> {
    const path = this.dir.at(name);
    await run("mkfifo", path);
    return path;
  }

  /** Unblocks everyone who hangs. */
  async release(path: string): Promise<void> {
    (await Deno.open(path, { write: true })).close();
  }

  async hangs(): Promise<string> {
    return await until(
      "the hang to be known",
      () => Promise.resolve(this.health.conditions[0]?.reason),
      60_000,
    );
  }

  async answers(): Promise<void> {
    await until(
      "the storage to answer again",
      () => Promise.resolve(this.files.refusal() === undefined || undefined),
      60_000,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.files[Symbol.dispose]();
    await this.dir[Symbol.asyncDispose]();
  }
}

async function failure(task: Promise<unknown>): Promise<Error> {
  return await task.then(() => assert.fail("it did not fail"), (error) => error);
}

Deno.test("a Worker returns results, missing files, and errors with their names and kinds", async () => {
  await using share = await Share.create();
  const { dir, files } = share;
  const here = new LocalFiles();
  const content = new TextEncoder().encode("content");
  await files.write(dir.at("a"), content, 0o640);
  assert.deepEqual(await files.read(dir.at("a"), 100), content);
  assert.deepEqual(await files.lstat(dir.at("a")), await here.lstat(dir.at("a")));
  assert.deepEqual(await files.names(dir.path), ["a"]);
  assert.notEqual((await files.identity(dir.at("a")))?.inode, undefined);
  assert.equal(await files.lstat(dir.at("none")), undefined);
  assert.equal(await files.unlink(dir.at("none")), false);
  const failing: ((files: Files) => Promise<unknown>)[] = [
    (on) => on.create(dir.at("a"), 0o600),
    (on) => on.link(dir.at("none"), dir.at("b")),
    (on) => on.read(dir.at("a"), 3),
    (on) => on.read(dir.path, 3),
  ];
  for (const attempt of failing) {
    const [remote, local] = [await failure(attempt(files)), await failure(attempt(here))];
    assert.equal(remote.message, local.message);
    assert.notEqual(errnoCode(remote), undefined);
    assert.equal(errnoCode(remote), errnoCode(local));
    assert.equal(remote instanceof VirtxError && remote.kind, local instanceof VirtxError && local.kind);
  }
});

Deno.test("storage without answers counts as hung: open reads are given up and other calls refused until it answers", async () => {
  await using share = await Share.create();
  const { files, dir } = share;
  const fifo = await share.fifo();
  const reads = Array.from({ length: MANY }, () => failure(files.readStart(fifo, 1)));
  const reason = await share.hangs();
  assert.match(reason, new RegExp(`^storage ${dir.path} has not answered for \\d+ s$`));
  assert.deepEqual(share.health.conditions.map(({ blocking }) => blocking), [true]);
  for (const error of await Promise.all(reads)) {
    assert.ok(error instanceof VirtxError);
    assert.deepEqual([error.kind, error.retryAfterS], ["unavailable", 10]);
    assert.match(error.message, /^storage ".*" has not answered for \d+ s$/);
  }
  for (const refused of [files.lstat(dir.path), files.unlink(dir.at("a")), files.sync(dir.at("a"))]) {
    assert.equal((await failure(refused) as VirtxError).kind, "unavailable");
  }
  assert.equal(share.returns, 0);
  await share.release(fifo);
  await share.answers();
  assert.equal((await files.lstat(dir.path))?.isDirectory, true);
  assert.deepEqual([share.returns, share.health.conditions], [1, []]);
});

Deno.test("a hanging write is never given up, but waiting for it is; reads are answered and other writes refused", async () => {
  await using share = await Share.create();
  const { files, dir } = share;
  const fifo = await share.fifo();
  let ended = false;
  const write = failure(files.syncDirectory(fifo)).finally(() => {
    ended = true;
  });
  const waiting = failure(files.whileAnswering(write, (reason) => `Not done yet: ${reason}`));
  assert.match(await share.hangs(), /has not finished a write for \d+ s$/);
  const told = await waiting;
  assert.ok(told instanceof VirtxError);
  assert.equal(told.kind, "timeout");
  assert.match(told.message, /^Not done yet: storage ".*" has not finished a write for \d+ s$/);
  assert.equal((await failure(files.create(dir.at("a"), 0o600)) as VirtxError).kind, "unavailable");
  assert.equal(await files.lstat(dir.at("a")), undefined);
  assert.equal(ended, false);
  await share.release(fifo);
  assert.equal(errnoCode(await write), "EINVAL"); // fsync(2) of a FIFO fails like this in the end
  await share.answers();
  await files.create(dir.at("a"), 0o600);
  assert.equal(share.returns, 1);
});

Deno.test("a file system inside the storage that hangs keeps nobody from the others, however many calls it has", async () => {
  await using share = await Share.create();
  const { files, dir } = share;
  await Deno.mkdir(dir.at("pool"));
  const fifo = await share.fifo("pool/fifo");
  let isWritten = false;
  const write = failure(files.syncDirectory(fifo)).finally(() => isWritten = true);
  const waiting = failure(files.whileAnswering(write));
  const reads = Array.from({ length: MANY }, () => failure(files.readStart(fifo, 1)));
  for (const error of await Promise.all(reads)) {
    assert.ok(error instanceof VirtxError);
    assert.match(error.message, /^".*\/pool" has not answered for \d+ s$/);
  }
  for (const refused of [files.lstat(fifo), files.create(dir.at("pool/a"), 0o600)]) {
    assert.equal((await failure(refused) as VirtxError).code, "storage_unavailable");
  }
  assert.equal((await waiting as VirtxError).kind, "timeout");
  await files.create(dir.at("a"), 0o600);
  assert.equal((await files.lstat(dir.at("a")))?.isFile, true);
  assert.deepEqual(
    [files.refusal(), share.health.conditions, isWritten, share.returns],
    [undefined, [], false, 0],
  );
  await share.release(fifo);
  await write;
  await until("the file system to answer again", () => Promise.resolve(share.returns || undefined), 60_000);
  await files.create(dir.at("pool/a"), 0o600);
});

Deno.test("however many file systems inside the storage hang, the storage and the others go on", async () => {
  await using dir = await TempDir.create();
  using libc = Libc.open();
  const hung = ["a", "b", "c"];
  const mounts = [...hung, "healthy"].map((id) => ({ id, path: dir.at(id) }));
  for (const { path } of mounts) await Deno.mkdir(path);
  const fifos = hung.map((id) => dir.at(`${id}/fifo`));
  await run("mkfifo", ...fifos);
  using files = new RemoteFiles({
    root: dir.path,
    worker: () => new ThriftyWorker(() => new Worker(PROGRAM, { type: "module" }), new LookingFiles(libc)),
    mounts: () => mounts,
    health: new Health(),
    log: silentLogger,
    hungMs: Infinity, // nobody has to wait until a hang is known
  });
  // Together they need more threads than a Worker has.
  const calls = fifos.flatMap((fifo) =>
    Array.from({ length: MANY }, () => [files.readStart(fifo, 1), files.syncDirectory(fifo)]).flat()
  );
  const ended = Promise.allSettled(calls);
  const use = async (path: string) => {
    await files.write(path, new Uint8Array([7]), 0o600);
    assert.deepEqual(await files.readStart(path, 1), new Uint8Array([7]));
  };
  const used = Promise.all([use(dir.at("file")), use(dir.at("healthy/file"))]);
  const isUsed = await settlesWithin(60_000, used);
  // Later calls find no FIFO. One that has just found it can miss a writer, so that is repeated.
  for (const fifo of fifos) await Deno.rename(fifo, `${fifo}.old`);
  await until("the open calls to return", async () => {
    for (const fifo of fifos) (await Deno.open(`${fifo}.old`, { read: true, write: true })).close();
    return await settlesWithin(100, ended) || undefined;
  }, 60_000);
  assert.ok(isUsed, "calls wait for file systems that they are not about");
  await Promise.all([used, ended]);
});

Deno.test("a file that takes long to sync does not make the storage count as hung", async () => {
  await using share = await Share.create();
  const { files, dir } = share;
  await files.create(dir.at("a"), 0o600);
  const fifo = await share.fifo();
  const began = performance.now();
  // open(2) of a FIFO for writing waits for a reader.
  const slow = failure(files.sync(fifo));
  await until(
    "longer than a hang takes to be known",
    () => files.lstat(dir.path).then(() => performance.now() > began + 2 * HUNG_MS || undefined),
    60_000,
  );
  assert.deepEqual(share.health.conditions, []);
  await files.sync(dir.at("a"));
  await files.readStart(fifo, 1);
  assert.equal(errnoCode(await slow), "EINVAL");
});

Deno.test("a program that works on a file can reach no network, is limited, and can be stopped", async () => {
  await using share = await Share.create();
  const { dir, files } = share;
  const path = dir.at("a b");
  await files.create(path, 0o600);
  const shell = (script: string) => ({
    program: "/bin/bash",
    args: ["-c", script, "bash", THE_FILE],
    limits: { memoryBytes: 1 << 30, cpuSeconds: 60, fileBytes: 1 << 20 },
  });
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let connections = 0;
  const accepting = listener.accept().then(() => connections++, () => {});
  const address = `/dev/tcp/127.0.0.1/${listener.addr.port}`;
  const { code, stderr } = await files.run(path, "1", shell(`echo x >"$1"; : <>${address}`));
  assert.equal(code, 1);
  assert.match(stderr, /Permission denied/);
  assert.equal(await Deno.readTextFile(path), "x\n");
  const whenLimited = 'until [ "$(ulimit -f)" = 1024 ]; do :; done; ulimit -d -t -f -c >&2';
  const limits = await files.run(path, "2", shell(whenLimited));
  assert.deepEqual(limits.stderr.match(/\d+$/gm), ["1048576", "60", "1024", "0"]);

  const busy = {
    ...shell("while :; do :; done"),
    limits: { memoryBytes: 1 << 30, cpuSeconds: 1, fileBytes: 0 },
  };
  assert.equal((await files.run(path, "busy", busy)).signal, "SIGXCPU");

  const began = dir.at("began");
  const sleeper = files.run(path, "3", shell(`: >"${began}"; exec sleep 300`));
  await until("it to run", () => Deno.stat(began).catch(() => undefined), 60_000);
  await files.stop("3");
  await files.stop("none");
  assert.equal((await sleeper).signal, "SIGKILL");

  listener.close();
  await accepting;
  assert.equal(connections, 0);
  await assert.rejects(files.run(dir.at("none"), "4", shell(":")), { kind: "unavailable" });
});

Deno.test("requests from before the Worker listens are not lost", async () => {
  const slow = URL.createObjectURL(
    new Blob([
      "await new Promise((resolve) => setTimeout(resolve, 300));",
      "onmessage = ({ data: { id } }) => postMessage({ id, value: { isDirectory: true } });",
      'postMessage("listening");',
    ]),
  );
  await using share = await Share.create(() => new Worker(slow, { type: "module" }));
  const asked = Array.from({ length: 3 }, () => share.files.lstat(share.dir.path));
  assert.deepEqual(await Promise.all(asked), Array(3).fill({ isDirectory: true }));
  URL.revokeObjectURL(slow);
});

Deno.test("a Worker that a defect ends is replaced, and its open calls fail", async () => {
  const program = 'onmessage = () => { throw new Error("a defect"); }; postMessage("listening");';
  const broken = URL.createObjectURL(new Blob([program]));
  let started = 0;
  const worker = () => new Worker(started++ === 0 ? broken : PROGRAM, { type: "module" });
  await using share = await Share.create(worker, 60_000);
  const { files, dir } = share;
  const error = await failure(files.lstat(dir.path));
  assert.ok(error instanceof VirtxError);
  assert.equal(error.kind, "internal");
  assert.match(error.message, /has ended: .*a defect/);
  assert.deepEqual(share.defects, ["the worker of a storage has ended: Uncaught Error: a defect"]);
  assert.equal((await files.lstat(dir.path))?.isDirectory, true);
  URL.revokeObjectURL(broken);
});

Deno.test("a file that is missing because the storage is missing does not count as removed or moved", async () => {
  await using share = await Share.create();
  const { files, dir } = share;
  const id = dir.at("id");
  await files.writeOnce(id, new TextEncoder().encode("one"), 0o644);
  const { mountId, device, modified } = await files.mountedFile(id) ?? assert.fail("it cannot be looked at");
  files.restrictWrites({ path: id, mountId, device, modified });
  const records = new AtomicDirectory({ tree: new Tree(dir.path, files), directory: "records" });
  assert.equal(await records.remove("x"), false);
  await records.moveUnlessThere("x", "others");
  await records.write("x", () => new TextEncoder().encode("it is under way"));
  await Deno.rename(dir.at("records"), dir.at("elsewhere"));
  await Deno.rename(id, dir.at("elsewhere/id"));
  for (const attempt of [() => records.remove("x"), () => records.moveUnlessThere("x", "others")]) {
    assert.equal(errnoCode(await failure(attempt())), "ESTALE");
  }
  await Deno.rename(dir.at("elsewhere/id"), id);
  await Deno.rename(dir.at("elsewhere"), dir.at("records"));
  assert.equal(await records.remove("x"), true);
});

Deno.test("a directory only counts as missing while the storage is there, whether or not its absence is already known", async () => {
  await using share = await Share.create();
  const { files, dir } = share;
  const id = dir.at("id");
  const tree = new Tree(dir.path, files);
  await files.writeOnce(id, new TextEncoder().encode("one"), 0o644);
  const { mountId, device, modified } = await files.mountedFile(id) ?? assert.fail("it cannot be looked at");
  await Deno.mkdir(dir.at("xml/host"), { recursive: true });
  files.restrictWrites({ path: id, mountId, device, modified });
  assert.deepEqual(await tree.directories("xml"), ["host"]);
  assert.deepEqual(await tree.directories("none"), []);
  await Deno.mkdir(dir.at("below"));
  for (const name of ["id", "xml"]) await Deno.rename(dir.at(name), dir.at(`below/${name}`));
  assert.equal(errnoCode(await failure(tree.directories("xml"))), "ESTALE");
  files.restrictWrites(new VirtxError("unavailable", "it is away"));
  assert.equal(errnoCode(await failure(tree.directories("xml"))), "ESTALE");
  for (const name of ["id", "xml"]) await Deno.rename(dir.at(`below/${name}`), dir.at(name));
  assert.deepEqual(await tree.directories("xml"), ["host"]);
  assert.deepEqual(await tree.directories("none"), []); // as on a read-only storage
});

Deno.test("nothing is written if a file is no longer as it was found, except by the call that creates such a file", async () => {
  await using share = await Share.create();
  const { files, dir } = share;
  const content = new TextEncoder().encode("one");
  const path = dir.at("marks/id");
  await files.writeOnce(path, content, 0o644);
  await files.writeOnce(path, new TextEncoder().encode("two"), 0o644);
  assert.deepEqual(await files.read(path, 100), content);
  assert.deepEqual(await files.names(dir.at("marks")), ["id"]);
  const { mountId, device, modified } = await files.mountedFile(path) ??
    assert.fail("it cannot be looked at");
  files.restrictWrites({ path, mountId, device, modified });
  await files.mkdir(dir.at("a"), 0o755);
  await Deno.remove(path);
  const error = await failure(files.mkdir(dir.at("b"), 0o755));
  assert.ok(error instanceof VirtxError);
  assert.deepEqual([error.kind, errnoCode(error)], ["unavailable", "ESTALE"]);
  assert.deepEqual((await files.directories(dir.path)).sort(), ["a", "marks"]);
  const refusal = new VirtxError("unavailable", "it is not there");
  files.restrictWrites(refusal);
  assert.equal(await failure(files.unlink(dir.at("a"))), refusal);
  await files.writeOnce(path, content, 0o644);
});

Deno.test("deleting a large file may take long, unlike deleting a small one", async () => {
  const slow = Promise.withResolvers<void>(), local = new LocalFiles();
  await using share = await Share.create(() => {
    const port = { onmessage: (_: unknown) => {}, terminate() {} };
    const postMessage = async (request: FileRequest) => {
      const data = await replyTo(local, request);
      if (request.call === "unlink" && "value" in data) await slow.promise;
      port.onmessage({ data });
    };
    queueMicrotask(() => port.onmessage({ data: LISTENING }));
    return Object.assign(port, { postMessage }) as unknown as Worker;
  });
  const { files, dir } = share;
  await run("sh", "-c", `cd ${dir.path}; fallocate -l 20M large; touch small`);
  const large = files.unlink(dir.at("large"));
  assert.equal(await settlesWithin(2 * HUNG_MS, large), false);
  assert.equal(files.refusal(), undefined);
  const small = files.unlink(dir.at("small"));
  assert.match(await share.hangs(), /has not finished a write/);
  slow.resolve();
  assert.deepEqual([await large, await small, await local.names(dir.path)], [true, true, []]);
});
