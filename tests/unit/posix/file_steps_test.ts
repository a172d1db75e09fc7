// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { AtomicDirectory } from "../../../lib/posix/atomic_directory.ts";
import { errnoCode } from "../../../lib/posix/errno.ts";
import { type FilesPort, LISTENING } from "../../../lib/posix/files_port.ts";
import { replyTo } from "../../../lib/posix/files_reply.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { RemoteFiles } from "../../../lib/posix/remote_files.ts";
import { Tree } from "../../../lib/posix/tree.ts";
import { vmRecords } from "../../../lib/registry/ownership.ts";
import { inBackground } from "../../../lib/std/background.ts";
import { Pending } from "../../../lib/std/pending.ts";
import { TempDir } from "../../support/temp_dir.ts";

const text = (content: string) => () => new TextEncoder().encode(content);

/** A guarded storage whose requests are served in this thread. Time only passes if a test adds some. */
async function countedStorage() {
  const held = new AsyncDisposableStack();
  const dir = held.use(await TempDir.create());
  const local = new LocalFiles(held.use(Libc.open()));
  const time = { now: performance.now() };
  performance.now = () => time.now;
  held.defer(() => void Reflect.deleteProperty(performance, "now"));
  const trips: string[] = [];
  const replies = new Pending();
  held.defer(() => replies.settled());
  const port: FilesPort = {
    onmessage: null,
    onerror: null,
    terminate() {},
    postMessage(request) {
      if (request.call !== "fileSystem") trips.push(request.call); // that is the periodic probe
      const reply = replyTo(local, request).then((data) => port.onmessage?.(new MessageEvent("", { data })));
      inBackground(replies.add(reply));
    },
  };
  const files = held.use(
    new RemoteFiles({ root: dir.path, worker: () => port, health: new Health(), log: silentLogger }),
  );
  port.onmessage?.(new MessageEvent("", { data: LISTENING }));
  const id = dir.at("id");
  await Deno.writeTextFile(id, "");
  files.restrictWrites({ path: id, ...await local.mountedFile(id) ?? assert.fail() });
  const tree = new Tree(dir.path, files);
  const directory = new AtomicDirectory({ tree, directory: "a" });
  await directory.write("x", text("old"));
  trips.length = 0;
  const afterWrite = (task: () => unknown) => {
    local.write = (...args) => LocalFiles.prototype.write.apply(local, args).then(task).then(() => {});
  };
  const dispose = () => held.disposeAsync();
  return { dir, files, tree, directory, trips, time, afterWrite, [Symbol.asyncDispose]: dispose };
}

Deno.test("a durable write takes two trips to the Worker, and a new record four", async () => {
  await using storage = await countedStorage();
  const { dir, tree, directory, trips } = storage;
  await directory.write("x", text("new"));
  assert.deepEqual(trips.splice(0), ["lstatDown", "sequence"]);
  assert.equal(await Deno.readTextFile(dir.at("a/x")), "new");
  const value = { vm: crypto.randomUUID(), host: crypto.randomUUID() };
  await vmRecords({ tree }).update(value.vm, () => Promise.resolve({ value }));
  assert.deepEqual(trips, ["lstatDown", "lstatDown", "sequence", "syncDirectory"]);
  assert.deepEqual((await vmRecords({ tree }).read(value.vm))?.value, value);
});

Deno.test("the storage is checked between the writes of one trip", async () => {
  await using storage = await countedStorage();
  storage.afterWrite(() => Deno.remove(storage.dir.at("id")));
  await assert.rejects(storage.directory.write("x", text("new")), (error) => errnoCode(error) === "ESTALE");
  assert.equal(await Deno.readTextFile(storage.dir.at("a/x")), "old");
});

Deno.test("after a slow call, the rest takes a trip of its own, which can be refused", async () => {
  await using storage = await countedStorage();
  const { dir, files, directory, trips, time } = storage;
  storage.afterWrite(() => time.now += 200);
  await directory.write("x", text("slow"));
  assert.deepEqual(trips, ["lstatDown", "sequence", "sequence"]);
  const refusal = new VirtxError("unavailable", "it is another storage");
  storage.afterWrite(() => {
    time.now += 200;
    files.restrictWrites(refusal);
  });
  await assert.rejects(directory.write("x", text("late")), refusal);
  assert.equal(await Deno.readTextFile(dir.at("a/x")), "slow");
});
