// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Readiness } from "../../../lib/api/routes/service.ts";
import { ServiceManager } from "../../../lib/daemon/service_manager.ts";
import { NotifySocket } from "../../../lib/posix/notify_socket.ts";
import { openLibc } from "../../../lib/posix/open_libc.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const READY: Readiness = { ready: true, reasons: [], degraded: [] };
const WATCHDOG_MS = 120_000;

/** A service manager that stores all messages, each as a list of lines. */
class Told implements Disposable {
  readonly time = new VirtualTime();
  readonly messages: (readonly string[])[] = [];
  /** Whether it takes messages. */
  isOpen = true;
  readonly manager = new ServiceManager(this, WATCHDOG_MS, this.time);

  send(message: string): boolean {
    if (this.isOpen) this.messages.push(message.split("\n"));
    return this.isOpen;
  }

  /** What it was told since the last call. */
  take(): readonly (readonly string[])[] {
    return this.messages.splice(0);
  }

  [Symbol.dispose](): void {
    this.isOpen = false;
  }
}

const EXTEND = "EXTEND_TIMEOUT_USEC=120000000";

Deno.test("systemd is notified of the start, of the end, and regularly in between", async () => {
  const told = new Told();
  const { manager, time } = told;
  assert.deepEqual(told.take(), [[EXTEND, "STATUS=Starting"]]);
  await time.pass(WATCHDOG_MS);
  assert.deepEqual(told.take(), [[EXTEND, "STATUS=Starting"], [EXTEND, "STATUS=Starting"]]);
  manager.serving(() => READY);
  const ready = ["READY=1", "WATCHDOG=1", "STATUS=Ready"];
  assert.deepEqual(told.take(), [ready]);
  await time.pass(10 * WATCHDOG_MS);
  assert.deepEqual(told.take(), Array(20).fill(ready));
  manager.stopping();
  assert.deepEqual(told.take(), [["STOPPING=1", EXTEND, "STATUS=Finishing what is under way"]]);
  manager[Symbol.dispose]();
  assert.equal(told.isOpen, false);
  assert.equal(await time.pass(WATCHDOG_MS), undefined);
  assert.deepEqual(told.take(), []);
});

Deno.test("virtxd counts as started when /readyz says so, or when that takes long", async () => {
  let readiness: Readiness = { ready: false, reasons: ["away", "late\nREADY=1"], degraded: ["VM ada"] };
  for (const isSoonReady of [true, false]) {
    const told = new Told();
    told.manager.serving(() => readiness);
    const notReady = "STATUS=Not ready: away; late READY=1";
    await told.time.pass(20_000);
    assert.deepEqual(told.take(), [[EXTEND, "STATUS=Starting"], [EXTEND, notReady]]);
    const before = readiness;
    if (isSoonReady) readiness = READY;
    await told.time.pass(20_000);
    const status = isSoonReady ? "STATUS=Ready" : notReady;
    assert.deepEqual(told.take(), [["READY=1", "WATCHDOG=1", status]]);
    readiness = { ...READY, degraded: ["VM ada"] };
    await told.time.pass(1_000);
    assert.equal(told.take()[0]?.[2], "STATUS=Ready, with faults: see virtxd doctor");
    readiness = { ...before, reasons: ["x".repeat(9_000)] };
    await told.time.pass(1_000);
    assert.match(told.take()[0]?.[2] ?? "", /^STATUS=Not ready: x{1000}$/);
    readiness = before;
  }
});

Deno.test("a notification that systemd could not receive is sent again", async () => {
  const told = new Told();
  told.isOpen = false;
  told.manager.serving(() => READY);
  await told.time.pass(5_000);
  told.isOpen = true;
  await told.time.pass(1_000);
  assert.deepEqual(told.take().slice(1), [["READY=1", "WATCHDOG=1", "STATUS=Ready"]]);
});

Deno.test("a message arrives at a path, and one that nobody takes holds nothing up", async () => {
  await using dir = await TempDir.create();
  const path = dir.at("notify");
  using socket = new NotifySocket(path);
  assert.equal(socket.send("x"), false);
  const receiver = Deno.listenDatagram({ transport: "unixpacket", path });
  assert.equal(socket.send("READY=1\nSTATUS=für alle"), true);
  const [bytes] = await receiver.receive();
  assert.equal(new TextDecoder().decode(bytes), "READY=1\nSTATUS=für alle");
  let count = 0;
  while (count < 100_000 && socket.send("x")) count++;
  assert.ok(count < 100_000, "the queue of the receiver is full");
  receiver.close();
});

Deno.test("a message arrives at an abstract address", () => {
  const name = `virtxd-${crypto.randomUUID()}`;
  using libc = openLibc({
    socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
    bind: { parameters: ["i32", "buffer", "u32"], result: "i32" },
    recv: { parameters: ["i32", "buffer", "usize", "i32"], result: "isize" },
    close: { parameters: ["i32"], result: "i32" },
  });
  const receiver = libc.symbols.socket(1, 2, 0); // AF_UNIX, SOCK_DGRAM
  const address = new TextEncoder().encode(`\x01\0\0${name}`);
  assert.equal(libc.symbols.bind(receiver, address, address.length), 0);
  using socket = new NotifySocket(`@${name}`);
  assert.equal(socket.send("READY=1"), true);
  const bytes = new Uint8Array(99);
  const count = Number(libc.symbols.recv(receiver, bytes, 99n, 0));
  assert.equal(new TextDecoder().decode(bytes.subarray(0, count)), "READY=1");
  libc.symbols.close(receiver);
});
