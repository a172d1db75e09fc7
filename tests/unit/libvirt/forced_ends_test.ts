// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DomainState, LifecycleEvent, ShutoffReason } from "../../../lib/libvirt/bindings/constants.ts";
import { findQemu } from "../../../lib/libvirt/calls/qemu_process.ts";
import { ForcedEnds } from "../../../lib/libvirt/forced_ends.ts";
import { Hypervisor } from "../../../lib/libvirt/hypervisor.ts";
import { silentLogger as log } from "../../../lib/diagnostics/log.ts";
import { PosixError } from "../../../lib/posix/errno.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { settlesWithin } from "../../../lib/std/timeout.ts";
import { until } from "../../../scripts/lab/until.ts";
import { refusal } from "../../support/libvirt_connections.ts";
import { LibvirtServer, otherDomain, Procedure, SERVED_DOMAIN } from "../../support/libvirt_server.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { XdrWriter } from "../../support/xdr.ts";

const PATIENCE_MS = 60_000;
/** Waits for the end of its input. */
const WAIT = "read _; exit 0";
/** The same by the name of a QEMU. */
const QEMU = `echo qemu-system-test >/proc/$$/comm; ${WAIT}`;

/** How libvirt names a domain in the arguments of its QEMU. */
function domainArgs(uuid: string): string[] {
  return ["qemu", "-uuid", uuid, "-no-user-config"];
}

/** Starts a process in the place of a domain's QEMU, by default the served one. It ends with the test. */
async function startProcess(server: LibvirtServer, script: string, uuid: string = SERVED_DOMAIN.uuid) {
  const args = ["-c", script, ...domainArgs(uuid)];
  const process = new Deno.Command("sh", { args, stdin: "piped" }).spawn();
  await Deno.mkdir(server.at("qemu"), { recursive: true });
  const name = uuid === SERVED_DOMAIN.uuid ? SERVED_DOMAIN.name : uuid;
  await Deno.writeTextFile(server.at(`qemu/${name}.pid`), String(process.pid));
  return {
    process,
    async [Symbol.asyncDispose]() {
      await process.stdin.close().catch(() => {}); // it has ended
      await process.status;
    },
  };
}

async function startQemu(server: LibvirtServer, { uuid, script = QEMU }: { uuid?: string; script?: string }) {
  const started = await startProcess(server, script, uuid);
  const comm = () => Deno.readTextFile(`/proc/${started.process.pid}/comm`);
  await until(
    "the process to have its name",
    async () => /^qemu/.test(await comm()) || undefined,
    PATIENCE_MS,
  );
  return started;
}

Deno.test("forced ends that libvirt does not get to are carried out all the same, and are no crashes", async () => {
  await using server = await LibvirtServer.start();
  await using hypervisor = await Hypervisor.open({ uri: server.uri, log, patienceMs: 500 });
  const { uuid, name } = SERVED_DOMAIN;
  await using stubborn = await startQemu(server, { script: `trap "" TERM; ${QEMU}` });
  await using others = new AsyncDisposableStack();
  const uuids = Array.from({ length: 5 }, (_, number) => otherDomain(number));
  const qemus = [];
  for (const uuid of uuids) qemus.push(others.use(await startQemu(server, { uuid })));

  server.hold(Procedure.destroyFlags);
  await Promise.all([
    hypervisor.destroy(uuid, { graceful: false, name }),
    ...uuids.map((uuid) => hypervisor.destroy(uuid, { graceful: false })),
  ]);
  assert.equal((await stubborn.process.status).signal, "SIGKILL");
  for (const { process } of qemus) assert.equal((await process.status).signal, "SIGTERM");
  const told = new Set<string>();
  for await (const event of hypervisor.events) {
    assert.ok(event.kind === "ended");
    if (told.add(event.uuid).size === 1 + uuids.length) break;
  }

  const asked = server.calls(Procedure.destroyFlags);
  assert.ok(asked < told.size, "libvirt has a limited number of places for ends that hang");
  server.release(Procedure.destroyFlags);
  server.state = [DomainState.shutoff, ShutoffReason.crashed]; // as libvirt sees an end that is not its own
  assert.equal((await hypervisor.state(uuid)).reason, ShutoffReason.destroyed);
  await server.emit(Procedure.lifecycle, 0, new XdrWriter().int(LifecycleEvent.started).int(0));
  const isCrash = async () => (await hypervisor.state(uuid)).reason === ShutoffReason.crashed || undefined;
  await until("a crash after the next start to be one", isCrash, PATIENCE_MS);
  // What had no turn is not asked for later: the guest may have been started again.
  assert.equal(server.calls(Procedure.destroyFlags), asked);
});

Deno.test("a process that has got the number of a QEMU since is left alone, also if it is the QEMU of another VM", async () => {
  await using server = await LibvirtServer.start();
  await using hypervisor = await Hypervisor.open({ uri: server.uri, log, patienceMs: 100 });
  const { uuid, name } = SERVED_DOMAIN;
  const file = server.at(`qemu/${name}.pid`);
  const others = [await startProcess(server, WAIT), await startQemu(server, { uuid: otherDomain(1) })];
  for (const other of others) {
    await using _ended = other;
    await Deno.writeTextFile(file, String(other.process.pid));
    server.hold(Procedure.destroyFlags);
    const end = hypervisor.destroy(uuid, { graceful: false, name });
    assert.equal(await settlesWithin(1_000, end), false);
    server.release(Procedure.destroyFlags);
    await end;
    await other.process.stdin.close();
    assert.equal((await other.process.status).code, 0);
  }
});

Deno.test("while libvirt is away, forced ends of guests that run here are carried out, and no others", async () => {
  await using server = await LibvirtServer.start();
  await using hypervisor = await Hypervisor.open({ uri: server.uri, log, patienceMs: 500 });
  const { uuid, name } = SERVED_DOMAIN;
  await using qemu = await startQemu(server, {});
  const events = hypervisor.events[Symbol.asyncIterator]();
  await server.die();
  assert.equal((await events.next()).value?.kind, "disconnected");

  assert.equal(
    (await refusal(hypervisor.destroy(uuid, { graceful: true, name }))).code,
    "libvirt_unavailable",
  );
  await hypervisor.destroy(uuid, { graceful: false, name });
  assert.equal((await qemu.process.status).signal, "SIGTERM");
  const ended = (await events.next()).value;
  assert.ok(ended?.kind === "ended" && ended.uuid === uuid);
  for (const domain of [{ uuid, name }, { uuid: otherDomain(1) }]) { // it has ended; it never ran here
    const refused = await refusal(hypervisor.destroy(domain.uuid, { ...domain, graceful: false }));
    assert.equal(refused.code, "libvirt_unavailable");
  }

  server.state = [DomainState.shutoff, ShutoffReason.crashed]; // what libvirt finds when it is back
  server.listen();
  assert.equal((await events.next()).value?.kind, "connected");
  assert.equal((await hypervisor.state(uuid)).reason, ShutoffReason.destroyed);
});

/** Runs the program that ends a guest, with other rights; what it says. */
async function endWith(command: readonly string[], pid: number): Promise<string> {
  const program = import.meta.resolve("./forced_end_program.ts");
  const [first = "", ...args] = [
    ...command,
    Deno.execPath(),
    "run",
    "-A",
    "--no-check",
    program,
    String(pid),
    ...domainArgs(SERVED_DOMAIN.uuid), // for the process that starts it in the place of a QEMU
  ];
  const { stdout, stderr } = await new Deno.Command(first, { args }).output();
  return new TextDecoder().decode(stdout) || new TextDecoder().decode(stderr);
}

Deno.test("if not even SIGKILL ends a QEMU, the refusal says what it waits for", async () => {
  // The first process of a namespace cannot be killed from within, like one that waits for its storage.
  const first = ["sh", "-c", 'echo qemu >/proc/$$/comm; "$@"; exit $?', "sh"];
  assert.equal(
    await endWith(["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", ...first], 1),
    'unavailable: Cannot destroy VM "web1" yet: its QEMU was told to end (SIGKILL), and ends as soon as its storage answers\n',
  );
});

Deno.test("without the right to end a QEMU, what libvirt says counts", async () => {
  const args = ["--reuid=65534", "--clear-groups", "sh", "-c", QEMU, ...domainArgs(SERVED_DOMAIN.uuid)];
  const qemu = new Deno.Command("setpriv", { args, stdin: "piped" }).spawn();
  try {
    assert.match(
      await endWith(["setpriv", "--bounding-set=-kill"], qemu.pid),
      /^warn: cannot end a QEMU: does the unit of virtxd lack CAP_KILL\?\nrefused: .*: Failed to terminate process 7/,
    );
  } finally {
    await qemu.stdin.close();
    assert.equal((await qemu.status).code, 0);
  }
});

Deno.test("a QEMU whose state the kernel cannot tell does not count as ended", async () => {
  await using server = await LibvirtServer.start();
  await using hypervisor = await Hypervisor.open({ uri: server.uri, log, patienceMs: 500 });
  const { uuid, name } = SERVED_DOMAIN;
  await using qemu = await startQemu(server, { script: `trap "" TERM; ${QEMU}` });
  await server.die();
  const { readKernelFile } = Libc.prototype;
  let looks = 0;
  Libc.prototype.readKernelFile = function (path) {
    if (path === `/proc/${qemu.process.pid}/status` && ++looks > 2) {
      throw new PosixError("EMFILE", "Too many open files");
    }
    return readKernelFile.call(this, path);
  };
  try {
    const refused = await refusal(hypervisor.destroy(uuid, { graceful: false, name }));
    assert.equal(refused.code, "libvirt_unavailable");
  } finally {
    Libc.prototype.readKernelFile = readKernelFile;
  }
});

Deno.test("a guest whose QEMU is gone stays off while libvirt lags, but never hides a new QEMU", async () => {
  await using dir = await TempDir.create();
  const { running, paused, shutdown, shutoff } = DomainState;
  const uuid = crypto.randomUUID(), pidFile = dir.at("pid");
  const ends = new ForcedEnds({ patienceMs: 1_000, nameOf: String, log });
  const shown = (state: typeof DomainState[keyof typeof DomainState]) =>
    ends.correct(uuid, { state, reason: 0 }).state;
  for (const catchUp of [() => shown(shutoff), () => ends.forget(uuid)]) {
    ends.noteGone(uuid, pidFile);
    assert.deepEqual([running, paused, shutdown].map(shown), [shutoff, shutoff, shutoff]);
    assert.equal(ends.correct(uuid, { state: running, reason: 0 }).reason, ShutoffReason.crashed);
    catchUp();
    assert.equal(shown(paused), paused);
  }

  // Started by virsh, and the event was lost.
  ends.noteGone(uuid, pidFile);
  const args = ["-uuid", uuid, "-pidfile", pidFile, "-machine", "none", "-display", "none", "-nodefaults"];
  await using _qemu = new Deno.Command("qemu-system-x86_64", { args, stderr: "null" }).spawn();
  await until("its QEMU", () => findQemu(pidFile, uuid), 60_000);
  assert.equal(shown(running), running);
});
