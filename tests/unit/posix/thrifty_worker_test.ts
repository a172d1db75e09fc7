// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { FileCall, FileFacts } from "../../../lib/posix/files.ts";
import { type FileReply, LISTENING } from "../../../lib/posix/files_port.ts";
import { OWN } from "../../../lib/posix/lane.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { LookingFiles, ThriftyWorker } from "../../../lib/posix/thrifty_worker.ts";
import { until } from "../../../scripts/lab/until.ts";
import { run } from "../../support/run.ts";
import { TempDir } from "../../support/temp_dir.ts";

const PROGRAM = new URL("../../../main.ts", import.meta.url);
const IDLE_MS = 300;

/** Looks at files until it is told to hang, as a network file system may. */
class HangingFiles extends LookingFiles {
  hang: Promise<void> | undefined;
  /** How many looks have begun. */
  begun = 0;
  isNfs = false;

  override get asksServer(): boolean {
    return this.isNfs;
  }

  override async lstat(path: string): Promise<FileFacts | undefined> {
    this.begun++;
    await this.hang;
    return await super.lstat(path);
  }
}

/** A thrifty worker with a directory, and what it starts. */
class Fixture implements AsyncDisposable {
  readonly #libc = Libc.open();
  readonly files = new HangingFiles(this.#libc);
  readonly workers = new Set<Worker>();
  readonly #worker = new ThriftyWorker(() => this.#start(), this.files, IDLE_MS);
  readonly #answers = new Map<number, (reply: FileReply) => void>();
  readonly listening = Promise.withResolvers<void>();
  #lastId = 0;

  private constructor(readonly dir: TempDir) {
    this.#worker.onmessage = ({ data }) => {
      if (data === LISTENING) this.listening.resolve();
      else this.#answers.get(data.id)?.(data);
    };
  }

  static async create(): Promise<Fixture> {
    return new Fixture(await TempDir.create());
  }

  ask(call: FileCall, ...args: readonly unknown[]): Promise<FileReply> {
    return this.askAt(OWN, call, ...args);
  }

  askAt(mount: string, call: FileCall, ...args: readonly unknown[]): Promise<FileReply> {
    const id = ++this.#lastId;
    const { promise, resolve } = Promise.withResolvers<FileReply>();
    this.#answers.set(id, resolve);
    this.#worker.postMessage({ id, call, args, mount });
    return promise;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#worker.terminate();
    this.#libc[Symbol.dispose]();
    await this.dir[Symbol.asyncDispose]();
  }

  #start(): Worker {
    const worker = new Worker(PROGRAM, { type: "module" });
    const terminate = worker.terminate.bind(worker);
    worker.terminate = () => {
      this.workers.delete(worker);
      terminate();
    };
    this.workers.add(worker);
    return worker;
  }
}

Deno.test("looking at the storage needs no Worker; a change does, until it has had nothing to do for a while", async () => {
  await using fixture = await Fixture.create();
  const { dir, workers } = fixture;
  await fixture.listening.promise;
  await Deno.writeTextFile(dir.at("file"), "content");
  const content = new TextEncoder().encode("content");
  const many = Array.from({ length: 20 }, () => fixture.ask("read", dir.at("file"), 100));
  for (const { id: _, ...reply } of await Promise.all(many)) assert.deepEqual(reply, { value: content });
  assert.deepEqual(await fixture.ask("lstat", dir.at("none")), { id: 21, value: undefined });
  assert.equal(workers.size, 0);

  assert.deepEqual(await fixture.ask("mkdir", dir.at("new"), 0o700), { id: 22, value: true });
  assert.equal(workers.size, 1);
  await until("the Worker to end", () => Promise.resolve(workers.size === 0 || undefined), 60_000);
  assert.deepEqual(await fixture.ask("rmdirIfEmpty", dir.at("new")), { id: 23, value: true });
});

Deno.test("the Worker tells why something cannot be read, and a FIFO does not block", async () => {
  await using fixture = await Fixture.create();
  const { dir } = fixture;
  await Deno.writeTextFile(dir.at("long"), "content");
  await run("mkfifo", dir.at("fifo"));
  const reasonOf = async (name: string) => {
    const reply = await fixture.ask("read", dir.at(name), 3);
    return "failure" in reply ? reply.failure.code : undefined;
  };
  assert.equal(await reasonOf("long"), "EFBIG");
  assert.equal(await reasonOf("fifo"), "EINVAL");
});

Deno.test("if looks do not return, the Worker takes over those that wait, and the later ones", async () => {
  await using fixture = await Fixture.create();
  const { dir, files, workers } = fixture;
  const { promise, resolve } = Promise.withResolvers<void>();
  files.hang = promise;
  const looks = Array.from({ length: 6 }, () => fixture.ask("lstat", dir.path));
  assert.ok("value" in await Promise.any(looks));
  assert.equal(workers.size, 1);
  assert.ok("value" in await fixture.ask("lstat", dir.path));
  assert.equal(files.begun, 2, "libvirt may need the other threads");
  resolve();
  for (const reply of await Promise.all(looks)) assert.ok("value" in reply);
});

Deno.test("a scan gets Workers for its duration, and finds what single looks find", async () => {
  await using fixture = await Fixture.create();
  const { dir, files, workers } = fixture;
  await Deno.writeTextFile(dir.at("file"), "content");
  await Deno.symlink("file", dir.at("link"));
  const paths = Array(30).fill(["file", "link", "missing"].map((name) => dir.at(name))).flat();
  const value = await files.stamps(paths);
  const look = async (): Promise<void> => {
    const { id: _, ...reply } = await fixture.ask("stamps", paths);
    assert.deepEqual(reply, { value });
  };
  for (let n = 0; n < 15; n++) await look();
  assert.equal(workers.size, 0, "a host that indexes its own VMs needs none");
  await Promise.all(Array.from({ length: 15 }, look));
  assert.notEqual(workers.size, 0);
  assert.match(JSON.stringify(await fixture.ask("stamps", [dir.at("file/below")])), /ENOTDIR/);
  await until("the Workers to end", () => Promise.resolve(workers.size === 0 || undefined), 60_000);
});

Deno.test("a program is stopped by the Worker of the file system on which it runs", async () => {
  await using fixture = await Fixture.create();
  const path = fixture.dir.at("image");
  await Deno.writeTextFile(path, "");
  const limits = { memoryBytes: 1 << 30, cpuSeconds: 60, fileBytes: 0 };
  const script = `: >"${path}.began"; exec sleep 100`;
  const ended = fixture.askAt("7", "run", path, "job", { program: "/bin/sh", args: ["-c", script], limits });
  await until("it to run", () => Deno.stat(`${path}.began`).catch(() => undefined), 60_000);
  await fixture.ask("stop", "job");
  assert.match(JSON.stringify(await ended), /SIGKILL/);
});

Deno.test("on NFS, looks use a Worker that is there, and only a burst starts or keeps one", async () => {
  await using fixture = await Fixture.create();
  const { dir, files, workers } = fixture;
  const look = (): Promise<FileReply> => fixture.ask("lstat", dir.path);
  files.isNfs = true;
  await look();
  assert.deepEqual([files.begun, workers.size], [1, 0]);
  await fixture.ask("mkdir", dir.at("new"), 0o700);
  await look();
  assert.deepEqual([files.begun, workers.size], [1, 1]);
  await until("the Worker to end", async () => await look() && workers.size === 0 || undefined, 60_000, 20);
  const burst = Array.from({ length: 250 }, look);
  assert.equal(workers.size, 1);
  assert.ok((await Promise.all(burst)).every((reply) => "value" in reply));
});
