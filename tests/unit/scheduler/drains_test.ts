// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { DEFAULT_DRAIN, type Drain, type DrainOptions } from "../../../lib/model/cluster/drain.ts";
import { MigrationState, MigrationType, Runstate } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { msg } from "../../../lib/model/message.ts";
import { coded } from "../../../lib/model/message_codes.ts";
import type { VmMigrateOptions } from "../../../lib/model/vm.ts";
import { maintenanceStatus } from "../../../lib/model/cluster/host_status.ts";
import { Drains } from "../../../lib/scheduler/drain/drains.ts";
import type { DrainedHost } from "../../../lib/scheduler/drain/ports.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const GIVEN_UP = coded("migration_given_up", "given up: too fast");

const HERE = "here";
const MIGRATION_MS = 10_000;

/** A VM, and what is odd about it. */
interface Guest {
  host: string;
  runstate: Runstate;
  policy?: string;
  /** The migrations that no host accepts. */
  tied?: "live" | "always";
  /** What the next checks of the targets find, one each. */
  readonly briefObstacles?: string[];
  /** How its live migration fails. */
  fails?: "dirty" | "hangs";
  deaf?: boolean;
  /** Other hosts start it only if an administrator overrides their memory limits. */
  large?: boolean;
}

/** The decisions of a drain against hosts that are only data. The lab tests have real ones. */
class Scene {
  readonly time = new VirtualTime();
  readonly departures = new Map<string, string>();
  /** The most migrations at a time: in all, and to one host. */
  readonly most = { all: 0, toOne: 0 };
  readonly guests: Map<string, Guest>;
  /** What keeps high availability away from VMs. */
  readonly interrupted = new Set<{ readonly vm: string }>();
  /** The starts that the drain has left to OwedGuests, and when they are due. */
  readonly owed = new Map<string, "after the maintenance" | "now">();
  canStart = true;
  inMaintenance = false;
  isCordoned = false;
  operations = 0;
  reboots = 0;
  isMarked = false;
  drains: Drains;
  #stored: Drain | undefined;

  constructor(guests: Readonly<Record<string, Partial<Guest>>>) {
    const all = Object.entries(guests);
    this.guests = new Map(
      all.map(([name, odd]) => [name, { host: HERE, runstate: Runstate.running, ...odd }]),
    );
    this.drains = this.#process();
  }

  /** Ends virtxd, and starts it again after this time. */
  async restart(afterMs = 0): Promise<void> {
    this.drains[Symbol.dispose]();
    await this.time.pass(afterMs);
    this.drains = this.#process();
    await this.drains.recover();
  }

  async drain(options: Partial<DrainOptions> = {}): Promise<void> {
    await this.drains.drain({ ...DEFAULT_DRAIN, ...options }, "anna");
  }

  /** Waits for a phase. Returns each VM's outcome with its reason. */
  async reaches(phase: Drain["phase"]): Promise<Record<string, string>> {
    await this.time.until(() => this.drains.report().phase === phase, 3_600_000, 1_000);
    const report = this.drains.report();
    assert.equal(report.phase, phase);
    assert.deepEqual([...this.interrupted], []);
    return Object.fromEntries(
      report.vms.map(({ name, state, reason }) => [name, state + (reason && `: ${reason}`)]),
    );
  }

  /** Where each VM is, and whether it runs. */
  get state(): string {
    return [...this.guests].map(([name, { host, runstate }]) =>
      `${name} ${host === HERE ? HERE : "away"} ${runstate === Runstate.poweroff ? "off" : "on"}`
    ).join(", ");
  }

  #guest(vm: string): Guest {
    const guest = this.guests.get(vm);
    assert.ok(guest, vm);
    return guest;
  }

  #after(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal?.addEventListener("abort", () => reject(signal.reason), { once: true });
      if (signal?.aborted) reject(signal.reason);
      this.time.after(ms, () => {
        resolve();
        this.time.settle();
      });
    });
  }

  async #migrate(vm: string, { host, migration_type, convergence }: VmMigrateOptions): Promise<void> {
    const guest = this.#guest(vm);
    const isLive = migration_type === MigrationType.live;
    assert.equal(isLive, guest.runstate === Runstate.running);
    assert.ok(!this.departures.has(vm));
    this.departures.set(vm, host);
    const toOne = [...this.departures.values()].filter((target) => target === host).length;
    this.most.all = Math.max(this.most.all, this.departures.size);
    this.most.toOne = Math.max(this.most.toOne, toOne);
    await this.#after(isLive && guest.fails === "hangs" ? 1e12 : MIGRATION_MS);
    this.departures.delete(vm);
    if (isLive && guest.fails === "dirty" && !convergence.includes("postcopy")) {
      throw new VirtxError("refused", msg`Cannot migrate VM "${vm}": ${GIVEN_UP}`);
    }
    guest.host = host;
  }

  #process(): Drains {
    const own = (uuid: string) => {
      const { host, runstate, policy = "" } = this.guests.get(uuid) ?? {};
      const custom = [{ name: "virtx.drain", value: policy }];
      return host === HERE && runstate ? { uuid, name: uuid, runstate, memoryMiB: 1, custom } : undefined;
    };
    const start = (vm: string) => {
      if (!this.canStart) return Promise.reject(new VirtxError("storage_unavailable", "no storage"));
      return Promise.resolve(void (this.#guest(vm).runstate = Runstate.running));
    };
    const host: DrainedHost = {
      uuid: HERE,
      clock: () => this.time.now(),
      monotonic: () => this.time.now(),
      log: silentLogger,
      pause: (ms, signal) => this.#after(ms, signal),
      nameOf: (host) => host,
      vms: () => [...this.guests.keys()].flatMap((vm) => own(vm) ?? []),
      vm: own,
      activity: () => {
        const guests = [...this.guests.values()]
          .filter(({ host, runstate }) => host === HERE && runstate !== Runstate.poweroff);
        return Promise.resolve({ guests: guests.length, operations: this.operations });
      },
      isCordoned: () => this.isCordoned,
      find: (vm) =>
        this.guests.has(vm) ? { ...this.#guest(vm), isMoving: this.departures.has(vm) } : undefined,
      departures: () => this.departures,
      lastFailure: (vm) => Promise.resolve(this.#guest(vm).fails === "dirty" ? GIVEN_UP : ""),
      isPersistent: () => Promise.resolve(true),
      targets: (vm, isLive) => {
        const { tied, briefObstacles } = this.#guest(vm);
        const brief = briefObstacles?.shift();
        const fits = brief === undefined && (tied === undefined || (tied === "live" && !isLive));
        const obstacles = fits ? [] : [{ code: brief ?? "device", message: "tied" }];
        return Promise.resolve(["b", "c"].map((host) => ({ host, name: host, fits, obstacles, load: 0 })));
      },
      migrate: (vm, options) => Promise.resolve({ ended: this.#migrate(vm, options) }),
      interrupt: (vm) => {
        const hold = { vm };
        this.interrupted.add(hold);
        return { [Symbol.dispose]: () => this.interrupted.delete(hold) };
      },
      owe: (vm) => Promise.resolve(void this.owed.set(vm, "after the maintenance")),
      oweNow: (vm) => Promise.resolve(void (this.owed.has(vm) && this.owed.set(vm, "now"))),
      repaid: (vm) => Promise.resolve(void this.owed.delete(vm)),
      shutDown: (vm, force) => {
        assert.ok(
          [...this.interrupted].some((hold) => hold.vm === vm),
          "high availability would record a stop",
        );
        const guest = this.#guest(vm);
        if (force !== 0) guest.runstate = Runstate.poweroff;
        else if (!guest.deaf) this.time.after(3_000, () => guest.runstate = Runstate.poweroff);
        return Promise.resolve();
      },
      start,
      others: {
        areKnown: true,
        ask: (_host, { method, path, body, role }) => {
          const [, , vm = "", , what] = path.split("/");
          if (what === "boot" && this.#guest(vm).large && !(Object(body).ignore_memory && role === "admin")) {
            return Promise.reject(new VirtxError("host_refused", "not enough memory"));
          }
          if (what === "boot") return start(vm);
          if (method === "GET") return Promise.resolve({ state: MigrationState.active });
          const { tied, runstate } = this.#guest(vm);
          if (tied && runstate === Runstate.running) {
            return Promise.reject(new VirtxError("conflict", "tied"));
          }
          this.#migrate(vm, body as VmMigrateOptions).catch(assert.fail);
          return Promise.resolve(undefined);
        },
      },
    };
    const file = {
      drain: this.#stored,
      write: (drain: Drain) => Promise.resolve(void (this.#stored = file.drain = drain)),
    };
    return new Drains({
      host,
      file,
      mark: (maintenance) => Promise.resolve(void (this.inMaintenance = maintenance !== undefined)),
      machine: {
        markBoot: () => Promise.resolve(void (this.isMarked = true)),
        hasRebooted: () => Promise.resolve(!this.isMarked),
        reboot: () => Promise.resolve(void this.reboots++),
      },
    });
  }
}

const TIED = "no host can take it: b, c: tied";

const MIXED = {
  plain: {},
  off: { runstate: Runstate.poweroff },
  tied: { tied: "always" },
  restart: { tied: "live", policy: "restart" },
  nowhere: { tied: "always", policy: "restart" },
  shutdown: { tied: "always", policy: "shutdown" },
  dirty: { fails: "dirty" },
} as const;

const MIXED_OUTCOMES = {
  plain: "moved",
  off: "moved",
  tied: `stayed: ${TIED}; it may not be shut down (--shutdown)`,
  restart: `restarted: ${TIED}`,
  nowhere: `stayed: ${TIED}; no host could start it either, and it may not stay off (--shutdown)`,
  shutdown: `stopped: ${TIED}`,
  dirty: "stayed: given up: too fast; it may not be shut down (--shutdown)",
};

Deno.test("each VM gets the mildest treatment that works and that its policy allows, wherever virtxd is killed", async () => {
  for (let killedAtMs = 0; killedAtMs < 50_000; killedAtMs += 2_000) {
    const scene = new Scene(MIXED);
    const before = scene.state;
    await scene.drain();
    await scene.time.pass(killedAtMs);
    await scene.restart(1_000);
    assert.deepEqual(await scene.reaches("drained"), MIXED_OUTCOMES, `${killedAtMs} ms`);
    assert.match(scene.state, /restart away on, nowhere here on, shutdown here off/);
    assert.equal(scene.owed.get("shutdown"), "after the maintenance");
    await scene.drains.resume(true, "anna");
    await scene.time.pass(killedAtMs / 2);
    await scene.restart(1_000);
    assert.equal((await scene.reaches("resumed")).restart, "away: tied");
    assert.equal(scene.state, before.replace("restart here", "restart away"));
    assert.ok(!scene.inMaintenance);
  }
});

Deno.test("a drain waits for a host that has just booted, instead of shutting a guest down", async () => {
  for (const network of ["network", "bridge"]) {
    const scene = new Scene({ a: { policy: "restart", briefObstacles: ["storage", "leases", network] } });
    await scene.drain();
    assert.deepEqual(await scene.reaches("drained"), { a: "moved" });
  }
});

Deno.test("a drain that ignores memory limits restarts a guest on a full host", async () => {
  const scene = new Scene({ a: { tied: "live", policy: "restart", large: true } });
  await scene.drain({ ignore_memory: true });
  await scene.reaches("drained");
  assert.deepEqual([scene.state, scene.owed.size], ["a away on", 0]);
});

Deno.test("a resume at any moment of a drain leaves no guest off", async () => {
  for (let resumedAtMs = 0; resumedAtMs < 30_000; resumedAtMs += 1_000) {
    const scene = new Scene({ a: {}, b: { tied: "live" }, c: { tied: "always" } });
    await scene.drain({ shutdown: true });
    await scene.time.pass(resumedAtMs);
    await scene.drains.resume(true, "anna");
    await scene.reaches("resumed");
    await scene.time.pass(60_000);
    assert.match(scene.state, /^a here on, b \w+ on, c here on$/, `${resumedAtMs} ms`);
  }
});

Deno.test("the flags allow more for all VMs but those that must keep running", async () => {
  const scene = new Scene({
    dirty: { fails: "dirty" },
    deaf: { tied: "live", deaf: true },
    keep: { tied: "live", policy: "keep-running" },
    off: { runstate: Runstate.poweroff },
  });
  await scene.drain({ purpose: "upgrade", postcopy: true, shutdown: true });
  const outcomes = { dirty: "moved", keep: `stayed: ${TIED}; its policy is keep-running`, off: "off" };
  assert.deepEqual(await scene.reaches("drained"), {
    ...outcomes,
    deaf: `stayed: ${TIED}; it has not shut down (--force)`,
  });
  await scene.drain({ purpose: "upgrade", shutdown: true, force: true });
  assert.deepEqual(await scene.reaches("drained"), {
    ...outcomes,
    deaf: `restarted: ${TIED}; it was powered off`,
  });
});

Deno.test("no more migrations run than the caps allow, also after a restart", async () => {
  for (
    const [parallel, pertarget, most] of [[3, 1, { all: 2, toOne: 1 }], [3, 2, { all: 3, toOne: 2 }]] as const
  ) {
    const scene = new Scene(Object.fromEntries([..."abcdefgh"].map((name) => [name, {}])));
    await scene.drain({ parallel, pertarget });
    await scene.time.pass(15_000);
    await scene.restart();
    await scene.reaches("drained");
    assert.deepEqual(scene.most, most);
  }
});

Deno.test("a drain ends although a migration never does", async () => {
  const scene = new Scene({ a: { fails: "hangs" }, b: {} });
  await scene.drain({ deadline: 60, parallel: 1 });
  assert.deepEqual(await scene.reaches("drained"), {
    a: "stayed: it was still migrating: the deadline of 60 s has passed",
    b: "stayed: it was still waiting: the deadline of 60 s has passed",
  });
  assert.ok(scene.time.now() <= 182_000);
});

Deno.test("a migration that an earlier process has begun keeps its reason at the deadline", async () => {
  const scene = new Scene({ a: { fails: "dirty" } });
  await scene.drain({ deadline: 8 });
  await scene.time.pass(1_000);
  await scene.restart();
  assert.deepEqual(await scene.reaches("drained"), { a: "stayed: given up: too fast" });
});

Deno.test("a host that was off for a week shuts nothing down when it is back", async () => {
  const scene = new Scene({ a: { fails: "dirty" } });
  await scene.drain({ shutdown: true, force: true });
  await scene.time.pass(1_000);
  await scene.restart(7 * 86_400_000);
  assert.match((await scene.reaches("drained")).a ?? "", /^stayed: .* the deadline/);
  assert.equal(scene.state, "a here on");
});

Deno.test("a drain leaves each guest owed that an outage keeps it from starting", async () => {
  const scene = new Scene({
    moved: { tied: "live", policy: "restart" },
    stuck: { tied: "live", policy: "restart" },
    waits: { tied: "always", policy: "shutdown" },
  });
  scene.canStart = false;
  await scene.drain();
  await scene.time.until(() => scene.owed.has("stuck"), 60_000);
  Object.assign(scene.guests.get("stuck") ?? {}, { tied: "always" });
  await scene.reaches("drained");
  assert.equal(scene.state, "moved away off, stuck here off, waits here off");
  assert.deepEqual(
    [scene.owed.has("moved"), scene.owed.get("stuck"), scene.owed.get("waits")],
    [true, "now", "after the maintenance"],
  );
  scene.owed.clear(); // as after a drain of 0.6.0
  await scene.drains.resume(true, "anna");
  await scene.reaches("resumed");
  assert.deepEqual([...scene.owed.keys()].sort(), ["moved", "stuck", "waits"]);
});

Deno.test("a drain that virtxd was away from for a week has the guest started that it shut down", async () => {
  const scene = new Scene({ a: { tied: "live", policy: "restart" } });
  await scene.drain();
  await scene.time.until(() => scene.owed.has("a"), 60_000);
  await scene.restart(7 * 86_400_000);
  await scene.reaches("drained");
  assert.deepEqual([scene.state, scene.owed.get("a")], ["a here off", "now"]);
});

Deno.test("a VM that a user has stopped is started by neither the drain nor the resume", async () => {
  for (const tied of ["live", "always"] as const) {
    const scene = new Scene({ a: { tied, policy: "shutdown" } });
    await scene.drain();
    await scene.time.until(() => scene.owed.has("a"), 60_000);
    await scene.drains.leaveOff("a");
    await scene.reaches("drained");
    await scene.drains.resume(true, "anna");
    await scene.reaches("resumed");
    assert.equal(scene.state, "a here off");
  }
});

Deno.test("a VM that arrives during a drain leaves too, and one that was moved again is not fetched back", async () => {
  const scene = new Scene({ a: {} });
  await scene.drain();
  await scene.time.pass(1_000);
  scene.guests.set("late", { host: HERE, runstate: Runstate.running });
  assert.deepEqual(await scene.reaches("drained"), { a: "moved", late: "moved" });
  scene.guests.set("a", { host: "d", runstate: Runstate.running });
  await scene.drains.resume(true, "anna");
  assert.deepEqual(await scene.reaches("resumed"), {
    a: "away: it has been moved again since the drain",
    late: "back",
  });
});

Deno.test("a host only reboots without guests, and only resumes by itself after a real boot", async () => {
  const scene = new Scene({ a: {}, tied: { tied: "always" } });
  await scene.drain({ reboot: true });
  await scene.reaches("drained");
  assert.deepEqual(
    [scene.reboots, scene.drains.report().problem],
    [0, "it was not rebooted, because it still has tied"],
  );
  await scene.drain({ reboot: true, shutdown: true });
  await scene.reaches("rebooting");
  await scene.restart(5_000);
  assert.deepEqual([scene.reboots, scene.drains.report().phase], [1, "rebooting"]);
  scene.isMarked = false;
  await scene.restart(300_000);
  await scene.reaches("resumed");
  assert.deepEqual([scene.state, scene.inMaintenance], ["a here on, tied here on", false]);
});

Deno.test("the resume does not start a VM that somebody has moved since the drain shut it down", async () => {
  const scene = new Scene({ web: { tied: "always", policy: "shutdown" } });
  await scene.drain();
  assert.deepEqual(await scene.reaches("drained"), { web: `stopped: ${TIED}` });
  scene.guests.set("web", { host: "b", runstate: Runstate.poweroff });
  await scene.drains.resume(true, "anna");
  await scene.reaches("resumed");
  assert.equal(scene.state, "web away off");
});

async function summaryOf(scene: Scene): Promise<string> {
  const { summary, safetoreboot } = maintenanceStatus(await scene.drains.inspect());
  assert.equal(safetoreboot, summary === "empty: safe to reboot");
  return summary;
}

Deno.test("the status of a drain follows what is left on the host, also after the drain has ended", async () => {
  const scene = new Scene({
    a: {},
    tied: { tied: "always" },
    paused: { tied: "always", runstate: Runstate.paused },
  });
  await scene.drain();
  assert.equal(await summaryOf(scene), "draining, 0 of 3");
  assert.equal(await scene.drains.stall(), undefined);
  await scene.reaches("drained");
  assert.equal(await summaryOf(scene), "2 VMs still run here");
  assert.equal(await scene.drains.stall(), 'the drain of host "here" has ended, but 2 VMs still run there');

  scene.guests.delete("tied");
  assert.equal(await summaryOf(scene), "1 VM still runs here");
  scene.guests.delete("paused");
  scene.operations = 1;
  assert.equal(await summaryOf(scene), "no guests, but 1 operation still runs here");
  scene.operations = 0;
  assert.equal(await summaryOf(scene), "empty: safe to reboot");
  assert.equal(await scene.drains.stall(), undefined);

  scene.guests.set("virsh", { host: HERE, runstate: Runstate.running });
  assert.equal(await summaryOf(scene), "1 VM still runs here");
});

Deno.test("a long migration is not a stalled drain", async () => {
  const scene = new Scene({ big: { fails: "hangs" } });
  await scene.drain();
  for (let minutes = 0; minutes < 12; minutes++) {
    await scene.time.pass(60_000);
    assert.equal(await scene.drains.stall(), undefined);
  }
});

Deno.test("a drain that neither migrates nor advances for five minutes has stalled", async () => {
  const scene = new Scene({ big: {} });
  await scene.drain();
  scene.drains[Symbol.dispose]();
  await scene.time.pass(60_000);
  assert.equal(await scene.drains.stall(), undefined);
  await scene.time.pass(300_000);
  assert.match(await scene.drains.stall() ?? "", /no progress for 5 minutes, at 0 of 1 VMs/);
});

Deno.test("a drain reboots its host only after the copies there have ended", async () => {
  const scene = new Scene({ a: {} });
  scene.operations = 1;
  await scene.drain({ reboot: true, deadline: 120 });
  await scene.reaches("drained");
  assert.deepEqual(
    [scene.reboots, scene.drains.report().problem],
    [0, "it was not rebooted, because 1 operation still runs there"],
  );
  assert.match(await scene.drains.stall() ?? "", /without its reboot/);

  await scene.drain({ reboot: true });
  await scene.time.pass(300_000);
  assert.equal(scene.reboots, 0);
  scene.operations = 0;
  await scene.reaches("rebooting");
  assert.equal(scene.reboots, 1);
});

Deno.test("the resume of a cordoned host starts its own VMs, and brings none back", async () => {
  const scene = new Scene({ a: {}, tied: { tied: "always", policy: "shutdown" } });
  await scene.drain();
  await scene.reaches("drained");
  scene.isCordoned = true;
  await scene.drains.resume(true, "anna");
  assert.deepEqual(await scene.reaches("resumed"), {
    a: "away: its former host is closed to new VMs",
    tied: "back",
  });
  assert.equal(scene.state, "a away on, tied here on");
});
