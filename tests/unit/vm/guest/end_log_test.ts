// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { withLeases } from "../../../../lib/domain_xml/devices/leases.ts";
import { GuestEnds } from "../../../../lib/host/guest_ends.ts";
import {
  DomainState,
  LifecycleEvent,
  ShutoffReason,
  StoppedDetail,
} from "../../../../lib/libvirt/bindings/constants.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { EndLog, type EndLogOptions } from "../../../../lib/vm/guest/end_log.ts";
import { type LeaseWatchOptions, watchLease } from "../../../../lib/vm/guest/lease_watch.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const VM = numberedUuid(1);

/** One leased guest, with scripted events. tests/long/outage_test.ts has real QEMU and sanlock. */
class Scene {
  readonly domain = {
    uuid: VM,
    xml: withLeases(`<domain><name>web</name><uuid>${VM}</uuid></domain>`, [VM]),
    summary: { name: "web" },
    runstate: Runstate.running as Runstate,
  };
  readonly health = new Health();
  readonly announced: string[] = [];
  ends!: EndLog;
  shownOff = 0;
  now = 1_000;
  left: number | undefined;
  pid: number | undefined = 1;
  #reason: number | undefined;
  #isPaused = false;
  #sampled = (): void => {};
  #listener = (_event: object): void => {};
  readonly #parts = {
    monitor: {
      ends: new GuestEnds(),
      domain: () => this.domain,
      domains: () => [this.domain],
      onEvent: (listener: (event: object) => void) => void (this.#listener = listener),
      onSample: (listener: () => void) => void (this.#sampled = listener),
    },
    hypervisor: {
      state: () =>
        Promise.resolve({
          state: this.#isPaused
            ? DomainState.paused
            : this.#reason === undefined
            ? DomainState.running
            : DomainState.shutoff,
          reason: this.#reason,
        }),
      driver: "QEMU",
      qemuPid: () => this.pid,
      wasKilled: () => false,
      announceEnd: () => this.shownOff++,
    },
    leases: { secondsLeft: () => Promise.resolve(this.left) },
    announce: (_vm: string, { cause }: { cause: string }) => this.announced.push(cause),
    crashCause: (_name: string, pid: number) => Promise.resolve(`segfault in ${pid}`),
    health: this.health,
    clock: () => this.now,
    log: silentLogger,
  };

  constructor(readonly file: string) {}

  /** Starts or restarts the daemon. With a reason, the guest has ended in between. */
  async daemon(reason?: number, hasBooted = false): Promise<void> {
    await this.ends?.[Symbol.asyncDispose]();
    if (reason !== undefined) this.#off(reason);
    this.ends = new EndLog({ ...this.#parts, file: this.file, hasBooted } as unknown as EndLogOptions);
    await this.ends.start();
    await delay(0);
  }

  async event(event: number, detail: number, kind = "lifecycle"): Promise<void> {
    if (event === LifecycleEvent.stopped) this.#off(ShutoffReason.unknown);
    this.#parts.monitor.ends.hear(VM, event, detail);
    this.#listener({ kind, uuid: VM, event, detail });
    await delay(0);
  }

  /** libvirt merges a snapshot of a VM that is off: a paused QEMU comes and goes without events. */
  async merge(): Promise<void> {
    for (const isPaused of [true, false]) {
      this.#isPaused = isPaused;
      if (isPaused) this.domain.runstate = Runstate.paused;
      else this.#off(ShutoffReason.shutdown);
      this.#sampled();
      await delay(0);
    }
  }

  async lease(left: number | undefined): Promise<void> {
    this.left = left;
    const more = {
      ends: this.ends,
      health: this.health,
      isStorageAway: () => true,
      autostart: { restart() {} },
    };
    await watchLease({ ...this.#parts, ...more } as unknown as LeaseWatchOptions);
  }

  #off(reason: number): void {
    [this.#reason, this.pid, this.domain.runstate] = [reason, undefined, Runstate.poweroff];
  }
}

const stopped = (detail: number) => (s: Scene) => s.event(LifecycleEvent.stopped, detail);
const asked = (by: "stop" | "kill" | "io_error", failure?: "conflict" | "timeout") => (s: Scene) =>
  s.ends.expecting(VM, by, () => failure ? Promise.reject(new VirtxError(failure, "")) : Promise.resolve())
    .catch(() => {});
const STEPS: Readonly<Record<string, (scene: Scene) => unknown>> = {
  crash: stopped(StoppedDetail.failed),
  exit: stopped(StoppedDetail.shutdown),
  destroy: stopped(StoppedDetail.destroyed),
  save: stopped(StoppedDetail.saved),
  sigterm: (s) => s.event(LifecycleEvent.shutdown, 2),
  panic: (s) => s.event(LifecycleEvent.crashed, 0),
  kdump: (s) => s.event(LifecycleEvent.crashed, 1),
  watchdog: (s) => s.event(-1, 0, "watchdog"),
  start: (s) => s.event(LifecycleEvent.started, 0),
  pause: (s) => s.domain.runstate = Runstate.paused,
  merge: (s) => s.merge(),
  stop: asked("stop"),
  kill: asked("kill"),
  policy: asked("io_error"),
  "refused kill": asked("kill", "conflict"),
  "slow kill": asked("kill", "timeout"),
  hour: (s) => s.now += 3_600_000,
  expiry: (s) => s.lease(0),
  "unnoticed expiry": (s) => s.left = 0,
  renewal: (s) => s.lease(undefined),
  "silent death": (s) => s.pid = undefined,
  cancel: (s) => s.ends.cancelRestart(VM),
  restart: (s) => s.daemon(),
  reboot: (s) => s.daemon(ShutoffReason.unknown, true),
  "missed crash": (s) => s.daemon(ShutoffReason.crashed),
  "missed exit": (s) => s.daemon(ShutoffReason.shutdown),
  "missed destroy": (s) => s.daemon(ShutoffReason.destroyed),
};
const RESTARTS = "lease_lost restarts";
const CASES: Readonly<Record<string, string>> = {
  "crash, restart": "crashed",
  "exit": "shutdown",
  "sigterm, exit": "signal",
  "panic, destroy": "panic",
  "kdump": "",
  "watchdog, crash": "watchdog",
  "watchdog, hour, crash": "crashed",
  "policy, destroy": "io_error",
  "sigterm, destroy": "",
  "sigterm, destroy, merge": "",
  "destroy, merge": "",
  "save": "",
  "stop, exit": "",
  "stop, missed exit": "",
  "refused kill, crash": "crashed",
  "reboot": "host_down",
  "unnoticed expiry, reboot": "host_down",
  "missed crash": "crashed",
  "missed exit": "unknown",
  "expiry, sigterm, exit, restart": RESTARTS,
  "unnoticed expiry, crash": RESTARTS,
  "unnoticed expiry, missed exit": RESTARTS,
  "unnoticed expiry, missed destroy": "",
  "expiry, silent death, expiry, restart, crash": RESTARTS,
  "expiry, silent death, renewal": RESTARTS,
  "expiry, reboot": RESTARTS,
  "pause, expiry, reboot": "host_down",
  "expiry, renewal, crash": "crashed",
  "expiry, exit": "shutdown",
  "stop, expiry, hour, crash": "lease_lost",
  "stop, hour, expiry, crash": RESTARTS,
  "slow kill, expiry, hour, reboot": "",
  "expiry, crash, cancel, restart": "lease_lost",
  "expiry, crash, start": "lease_lost",
};

Deno.test("each unasked end is announced once with its cause, and only a lost lease restarts the VM", async () => {
  await using directory = await TempDir.create();
  for (const [steps, expected] of Object.entries(CASES)) {
    const scene = new Scene(directory.at(steps));
    await scene.daemon();
    for (const step of steps.split(", ")) await (STEPS[step] ?? assert.fail(step))(scene);
    await scene.ends[Symbol.asyncDispose]();
    const { cause = "", restarts } = scene.ends.of(VM) ?? {};
    assert.equal(restarts ? `${cause} restarts` : cause, expected, steps);
    assert.equal(scene.announced.join(), cause, steps);
  }
});

Deno.test("a reset over an expired lease also restarts the guests that had none", async () => {
  await using directory = await TempDir.create();
  for (const [leased, cause] of [[{ expired: 5 }, "lease_lost"], [{}, "host_down"]] as const) {
    const scene = new Scene(directory.at(cause));
    scene.domain.xml = withLeases(scene.domain.xml, []);
    await Deno.writeTextFile(
      scene.file,
      JSON.stringify({ runs: { [VM]: {}, [numberedUuid(2)]: leased }, ends: {} }),
    );
    await scene.daemon(ShutoffReason.unknown, true);
    await scene.ends[Symbol.asyncDispose]();
    assert.equal(scene.ends.of(VM)?.cause, cause);
    assert.equal(scene.ends.awaitingRestart.includes(VM), cause === "lease_lost");
  }
});

Deno.test("the countdown and the lost guests are problems while they last, also with a damaged file", async () => {
  await using directory = await TempDir.create();
  const scene = new Scene(directory.at("guests.json"));
  await Deno.writeTextFile(scene.file, '{"runs":[');
  await scene.daemon();
  await using _ends = scene.ends;
  const problemsAt = async (left?: number): Promise<string> => {
    await scene.lease(left);
    return scene.health.conditions.map(({ code, reason }) => `${code}: ${reason}`).join("\n");
  };
  assert.match(await problemsAt(42), /^lease_expiring: sanlock kills VM "web" in 42 s.*$/);
  assert.equal(await problemsAt(), "");
  await scene.lease(1);
  assert.match(await problemsAt(0), /^lease_expiring: .* has expired, so sanlock is killing VM "web"$/);
  await scene.event(LifecycleEvent.stopped, StoppedDetail.failed);
  assert.match(await problemsAt(0), /^vm_lease_lost: .* VM "web"$/);
  await scene.event(LifecycleEvent.started, 0);
  assert.equal(await problemsAt(), "");
});

Deno.test("a guest that sanlock has killed is shown as off once, and not while its QEMU lives", async () => {
  await using directory = await TempDir.create();
  const scene = new Scene(directory.at("guests.json"));
  await scene.daemon();
  await using _ends = scene.ends;
  for (const [pid, shownOff] of [[1, 0], [1, 0], [undefined, 1], [undefined, 1]]) {
    scene.pid = pid;
    await scene.lease(0);
    assert.equal(scene.shownOff, shownOff);
  }
});

Deno.test("a QEMU that crashes or is killed is a problem with its cause, until the next start or stop", async () => {
  await using directory = await TempDir.create();
  const crashed =
    'VM "web" is off, because QEMU crashed or was killed, perhaps by the OOM killer (segfault in 1)';
  const steps: typeof STEPS = { ...STEPS, accept: (scene) => scene.ends.acceptCrash(VM) };
  const cases = {
    "crash": crashed,
    "crash, restart": crashed,
    "missed crash": crashed,
    "stop, crash": crashed,
    "sigterm, exit": 'VM "web" is off, because another program sent QEMU a signal (segfault in 1)',
    "crash, start": "",
    "crash, accept, restart": "",
    "kill, crash": "",
    "exit": "",
    "destroy": "",
    "reboot": "",
    "expiry, crash": "",
  };
  for (const [names, expected] of Object.entries(cases)) {
    const scene = new Scene(directory.at(names));
    await scene.daemon();
    for (const name of names.split(", ")) {
      if (name === "restart") scene.health.clear(`crash ${VM}`); // a new daemon knows nothing
      await (steps[name] ?? assert.fail(name))(scene);
    }
    await scene.ends[Symbol.asyncDispose]();
    const problems = scene.health.conditions.filter(({ code }) => code === "vm_crashed");
    assert.equal(problems.map(({ reason }) => reason).join(), expected, names);
  }
});

Deno.test("crashSince waits for the end of a QEMU that is gone, and ignores earlier crashes", async () => {
  await using directory = await TempDir.create();
  const scene = new Scene(directory.at("guests.json"));
  await scene.daemon();
  await using ends = scene.ends;
  assert.equal(await ends.crashSince(VM, 0), undefined);
  scene.pid = undefined;
  const asked = ends.crashSince(VM, scene.now - 1);
  await stopped(StoppedDetail.failed)(scene);
  assert.match(String(await asked), /^QEMU crashed .* \(segfault in 1\)$/);
  assert.equal(await ends.crashSince(VM, scene.now), undefined);
});
