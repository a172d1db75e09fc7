// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../../../lib/diagnostics/log.ts";
import { Metrics } from "../../../../../../lib/diagnostics/metrics.ts";
import type { LeaseHeartbeat } from "../../../../../../lib/features/ha/model/bmc_trigger.ts";
import { Fencer } from "../../../../../../lib/features/ha/server/fence/fencer.ts";
import { isUnchanged } from "../../../../../../lib/lease/renewals.ts";
import { VirtxError } from "../../../../../../lib/model/error.ts";
import {
  deadAfterS,
  failingAfterS,
  type HostLease,
  type LeaseHostState,
} from "../../../../../../lib/model/lease.ts";
import { seededRandom, VirtualTime } from "../../../../../support/virtual_time.ts";

const TIMING = { ioTimeoutS: 2, fireTimeoutS: 60 };

interface Host {
  readonly name: string;
  lease: HostLease;
  renewedAt: number;
  isOn: boolean;
  hasStorage: boolean;
  hasNetwork: boolean;
  isDaemonStopped?: boolean;
  areGuestsStopped?: boolean;
  heartbeat?: LeaseHeartbeat;
  device: "works" | "stuck" | "away";
  /** For how long after a cut its device still reports "on", fails all reads, and refuses "on". */
  quirks?: { readonly staleMs?: number; readonly busyMs?: number; readonly settleMs?: number };
  losesAnswers?: boolean;
  cutAt?: number;
}

/** Hosts that renew leases, each with a Fencer. All reach all devices, also without the network. */
class Site implements Disposable {
  /** Of the host that was started last. */
  metrics: Metrics | undefined;
  readonly time = new VirtualTime();
  readonly hosts: readonly Host[];
  /** "a cuts b" and "a starts b". */
  readonly switched: string[] = [];
  isWanted = true;
  /** The last heartbeat of each host, if the devices are a pool. */
  readonly beats = new Map<string, number>();
  /** Is called while a device is asked, before it answers. */
  whileAsked = () => {};
  beforeCommand = () => {};
  readonly #held = new DisposableStack();
  #exclusive: Host | undefined;

  constructor(names: string, readonly poweron = false, readonly address = "", readonly timing = TIMING) {
    this.hosts = [...names].map((name, at) => ({
      name,
      lease: { id: at + 1, generation: 1, ioTimeoutS: timing.ioTimeoutS, stamp: 1n, proof: undefined },
      renewedAt: 0,
      isOn: true,
      hasStorage: true,
      hasNetwork: true,
      device: "works",
    }));
    for (const host of this.hosts) {
      this.time.after(700 * host.lease.id, () => this.#renew(host));
      this.#held.use(this.#fencerOf(host));
    }
  }

  [Symbol.dispose](): void {
    this.#held.dispose();
  }

  quietForS = 0;

  host(name: string): Host {
    return this.hosts.find((host) => host.name === name) ?? assert.fail(name);
  }

  async pass(ms: number): Promise<void> {
    await this.time.pass(ms);
  }

  /** For tasks that resolve promises. */
  #after(ms: number, task: () => void): Disposable {
    return this.time.after(ms, () => {
      task();
      this.time.settle();
    });
  }

  #renew(host: Host): void {
    const isRenewed = host.isOn && host.hasStorage && host.lease.stamp !== 0n;
    if (isRenewed) {
      host.lease = { ...host.lease, stamp: host.lease.stamp + BigInt(2 * this.timing.ioTimeoutS) };
      host.renewedAt = this.time.now();
    }
    this.time.after(isRenewed ? 2_000 * this.timing.ioTimeoutS : 500, () => this.#renew(host));
  }

  #stateOf({ renewedAt }: Host): LeaseHostState {
    const ageS = (this.time.now() - renewedAt) / 1_000;
    return ageS > deadAfterS(this.timing) ? "dead" : ageS > failingAfterS(this.timing) ? "failing" : "live";
  }

  #fencerOf(self: Host): Fencer {
    const onStorage = <T>(work: () => T) =>
      self.isOn && self.hasStorage
        ? Promise.try(work)
        : Promise.reject(new VirtxError("unavailable", "no storage"));
    const reaches = (name: string) => [self, this.host(name)].every((host) => host.isOn && host.hasNetwork);
    const deviceOf = (host: string) => ({
      host,
      system: host,
      address: this.address,
      user: "",
      poweron: this.poweron,
    });
    const quietForS = () => this.quietForS;
    return new Fencer({
      self: self.name,
      leases: {
        member: { id: self.lease.id, timing: this.timing },
        get quietForS() {
          return quietForS();
        },
        hosts: () =>
          Promise.resolve(
            this.hosts.map((host) => ({ ...host.lease, uuid: host.name, state: this.#stateOf(host) })),
          ),
        hostLeases: () => onStorage(() => new Map(this.hosts.map(({ name, lease }) => [name, lease]))),
        revoke: (seen, proof) =>
          onStorage(() => {
            const host = this.hosts.find(({ lease }) => lease.id === seen.id && isUnchanged(seen, lease));
            if (host) host.lease = { ...seen, stamp: 0n, proof };
            return host !== undefined;
          }),
        exclusively: async (work) => {
          await onStorage(() => {
            if (this.#exclusive) throw new VirtxError("lease_held", "held");
            this.#exclusive = self;
          });
          return await work().finally(() => this.#exclusive = undefined);
        },
      },
      heartbeats: {
        write: (_, lease) =>
          onStorage(() => {
            if (self.isDaemonStopped) throw new VirtxError("unavailable", "stopped");
            self.heartbeat = { ...lease, beat: String(this.time.now()) };
          }),
        read: (hosts) =>
          onStorage(() =>
            new Map(
              this.hosts.flatMap(({ name, heartbeat }) =>
                heartbeat && hosts.has(name) ? [[name, heartbeat]] : []
              ),
            )
          ),
      },
      pool: () =>
        Promise.resolve({
          survey: () => Promise.resolve(),
          beat: () =>
            onStorage(() => void (self.isDaemonStopped || this.beats.set(self.name, this.time.now()))),
          heartbeat: ({ host }) =>
            onStorage(() => ({
              beat: String(this.beats.get(host)),
              generation: 1,
              clients: [],
              witnesses: [],
            })),
          ping: ({ host }) =>
            onStorage(() => {
              const { isOn, hasStorage, areGuestsStopped } = this.host(host);
              return isOn && hasStorage && !areGuestsStopped;
            }),
          cutOff: ({ host }) =>
            onStorage(() => {
              this.whileAsked();
              this.switched.push(`${self.name} evicts ${host}`);
              const { lease } = Object.assign(this.host(host), { hasStorage: false });
              return lease.proof ? undefined : lease;
            }),
        }),
      devices: {
        watch: () => new DisposableStack(),
        login: (name) => Promise.resolve({ device: deviceOf(name), password: "" }),
        all: this.hosts.map(({ name }) => deviceOf(name)),
        open: (name) =>
          Promise.resolve({ device: deviceOf(name), power: this.#power(self, this.host(name)) }),
      },
      presence: { mayBeActive: reaches, answers: (name) => Promise.resolve(reaches(name)), nameOf: String },
      isWanted: () => this.isWanted,
      timers: {
        now: () => this.time.now(),
        after: (ms, task) => this.#after(ms, task),
      },
      metrics: this.metrics = new Metrics(),
      log: silentLogger,
    });
  }

  /** Each request takes a second. */
  #power(asker: Host, host: Host) {
    const slowly = async () => {
      await new Promise<void>((resolve) => this.#after(1_000, resolve));
      if (host.device === "away" || !asker.isOn) throw new VirtxError("unreachable", "no answer");
    };
    const isWithin = (ms = 0): boolean => this.time.now() < (host.cutAt ?? -Infinity) + ms;
    return {
      state: async () => {
        if (isWithin(host.quirks?.busyMs)) throw new VirtxError("conflict", "503");
        const state = host.isOn || isWithin(host.quirks?.staleMs) ? "on" : "off";
        this.whileAsked();
        await slowly();
        return state;
      },
      turn: async (to: "on" | "off", confirm?: () => Promise<void>) => {
        this.beforeCommand();
        await confirm?.();
        await slowly();
        if (to === "on" && isWithin(host.quirks?.settleMs)) throw new VirtxError("conflict", "409");
        host.cutAt ??= this.time.now();
        this.switched.push(`${asker.name} ${to === "on" ? "starts" : "cuts"} ${host.name}`);
        if (host.device === "works") host.isOn = to === "on";
        if (host.losesAnswers) throw new VirtxError("unreachable", "it hung up");
      },
    };
  }
}

/** Returns the site some time after a fault of its host b. */
async function after(ms: number, fault: Partial<Host>, site = new Site("abc")): Promise<Site> {
  await site.pass(20_000);
  Object.assign(site.host("b"), fault);
  await site.pass(ms);
  return site;
}

const HUNG = { hasStorage: false, hasNetwork: false };

Deno.test("a host that is found off is dead after one missed renewal, and stays off", async () => {
  using site = await after(10_000, { isOn: false }, new Site("abc", true));
  assert.deepEqual([site.host("b").lease.proof, site.switched], ["fence", []]);
  assert.match(site.metrics?.text() ?? "", /^virtxd_fence_attempts_total\{result="found_off"\} /m);
});

Deno.test("a host that hangs loses its power when sanlock calls it failing, by one host", async () => {
  using site = await after(12_000, HUNG, new Site("abc", true));
  assert.deepEqual(site.switched, []);
  await site.pass(15_000);
  assert.equal(site.host("b").lease.proof, "fence");
  await site.pass(60_000);
  assert.match(site.switched.join(), /^(.) cuts b,\1 starts b$/);
});

Deno.test("a quiet host cuts no power by the lease alone, since the other one may hold its guests", async () => {
  using site = await after(27_000, HUNG, Object.assign(new Site("abc", true), { quietForS: 100 }));
  assert.deepEqual(site.switched, []);
  site.quietForS = 0;
  await site.pass(10_000);
  assert.equal(site.host("b").lease.proof, "fence");
});

Deno.test("a fenced host is powered on again, however slow or busy its BMC is", async () => {
  const faults: readonly Partial<Host>[] = [
    { quirks: { staleMs: 35_000 } },
    { quirks: { staleMs: 100_000 } },
    { quirks: { busyMs: 10_000 } },
    { quirks: { settleMs: 60_000 } },
    { losesAnswers: true },
  ];
  for (const fault of faults) {
    using site = await after(150_000, { ...HUNG, ...fault }, new Site("abc", true));
    assert.deepEqual(
      [site.host("b").lease.proof, site.host("b").isOn],
      ["fence", true],
      JSON.stringify(fault),
    );
    assert.match(site.switched.join(), /^(.) cuts b,\1 starts b$/, JSON.stringify(fault));
  }
});

Deno.test("a host that returns just before the command keeps its power", async () => {
  using site = new Site("abc", true);
  site.beforeCommand = () => site.host("b").hasNetwork = true;
  await after(60_000, HUNG, site);
  assert.deepEqual([site.host("b").hasNetwork, site.switched], [true, []]);
});

Deno.test("a host that survives a failed cut and is shut down later stays off", async () => {
  using site = await after(30_000, { ...HUNG, device: "stuck" }, new Site("ab", true));
  await after(60_000, { hasNetwork: true, hasStorage: true, device: "works" }, site);
  await after(60_000, { isOn: false }, site);
  assert.deepEqual(site.switched, ["a cuts b"]);
});

Deno.test("a host that renews its lease or answers is left alone", async () => {
  for (const fault of [{ hasNetwork: false }, { hasStorage: false }]) {
    using site = await after(100_000, fault);
    assert.deepEqual([site.host("b").lease.proof, site.switched], [undefined, []]);
  }
});

Deno.test("a host for which no VM waits keeps its power", async () => {
  using site = await after(100_000, HUNG, Object.assign(new Site("abc"), { isWanted: false }));
  assert.deepEqual([site.host("b").lease.proof, site.switched], [undefined, []]);
});

Deno.test("a device that does not say off proves nothing", async () => {
  for (const fault of [{ ...HUNG, device: "stuck" }, { isOn: false, device: "away" }] as const) {
    using site = await after(100_000, fault);
    assert.equal(site.host("b").lease.proof, undefined);
  }
});

Deno.test("an answer of off does not count for a host that has come back while it was under way", async () => {
  using site = new Site("ab");
  const b = site.host("b");
  site.whileAsked = () => Object.assign(b, { isOn: true, lease: { ...b.lease, generation: 2 } });
  b.hasNetwork = false;
  await after(60_000, { isOn: false }, site);
  assert.deepEqual([b.lease.generation, b.lease.proof], [2, undefined]);
});

Deno.test("nobody is fenced when all lose storage and network, and get the storage back", async () => {
  for (const awayMs of [10_000, 20_000, 40_000]) {
    using site = new Site("abc");
    await site.pass(20_000);
    for (const host of site.hosts) Object.assign(host, HUNG);
    await site.pass(awayMs);
    for (const host of site.hosts) {
      host.hasStorage = true;
      await site.pass(3_000);
    }
    await site.pass(60_000);
    assert.deepEqual(site.switched, []);
  }
});

Deno.test("two hosts whose storage comes and goes never cut each other's power", async () => {
  let cuts = 0;
  for (let seed = 1; seed <= 40; seed++) {
    const random = seededRandom(seed);
    using site = new Site("ab");
    for (const host of site.hosts) host.hasNetwork = false;
    for (let change = 0; change < 8; change++) {
      await site.pass(random() * 22_000);
      for (const host of site.hosts) host.hasStorage = random() < 0.5;
    }
    assert.ok(site.hosts.some(({ isOn }) => isOn), `seed ${seed}`);
    assert.ok(site.hosts.every(({ isOn, lease }) => !isOn || lease.proof === undefined), `seed ${seed}`);
    cuts += site.switched.length;
  }
  assert.ok(cuts > 0);
});

/** A site with sanlock's default timeouts, whose hosts have written heartbeats for a minute. */
async function withDefaults(b: Partial<Host> = {}): Promise<Site> {
  const site = new Site("abc", false, "", { ioTimeoutS: 10, fireTimeoutS: 60 });
  Object.assign(site.host("b"), b);
  await site.pass(62_000);
  return site;
}

Deno.test("a hung host is powered off once its heartbeat is silent and a renewal is overdue", async () => {
  using site = await after(22_000, HUNG, await withDefaults());
  assert.equal(site.switched.length, 0);
  await site.pass(5_000);
  assert.deepEqual([site.host("b").lease.proof, site.switched], ["fence", ["a cuts b"]]);
});

Deno.test("a host that writes no heartbeat keeps its power until its lease fails", async () => {
  using site = await after(75_000, HUNG, await withDefaults({ isDaemonStopped: true }));
  assert.equal(site.switched.length, 0);
  await site.pass(15_000);
  assert.equal(site.host("b").lease.proof, "fence");
});

Deno.test("a silent heartbeat is neither a reason to fence nor a proof", async () => {
  for (
    const fault of [
      { hasNetwork: false, isDaemonStopped: true },
      { hasStorage: false },
      { ...HUNG, device: "stuck" },
    ] as const
  ) {
    using site = await after(60_000, fault, await withDefaults());
    assert.deepEqual([site.host("b").isOn, site.host("b").lease.proof], [true, undefined]);
  }
});

Deno.test("a host that recovers while its BMC is asked keeps its power", async () => {
  using site = await withDefaults();
  site.whileAsked = () => site.host("b").hasStorage = true;
  await after(60_000, HUNG, site);
  assert.deepEqual([site.host("b").hasStorage, site.switched], [true, []]);
});

const onPool = (names = "abc"): Site => new Site(names, false, "rbd://vms");

Deno.test("a pool evicts a host after 10 s of silence, and only three hosts ask it to", async () => {
  using site = await after(9_000, { isOn: false }, onPool("abcdefg"));
  assert.equal(site.switched.length, 0);
  await site.pass(3_000);
  assert.equal(site.host("b").lease.proof, "fence");
  assert.deepEqual(new Set(site.switched), new Set(["a evicts b", "f evicts b", "g evicts b"]));
});

Deno.test("a pool spares a host with any sign of life, or without VMs that wait", async () => {
  for (
    const fault of [
      { hasStorage: false },
      { hasNetwork: false },
      { hasNetwork: false, isDaemonStopped: true },
      { hasNetwork: false, areGuestsStopped: true },
    ]
  ) {
    using site = await after(90_000, fault, onPool());
    assert.deepEqual(site.switched, [], JSON.stringify(fault));
  }
  using site = await after(90_000, HUNG, Object.assign(onPool(), { isWanted: false }));
  assert.deepEqual(site.switched, []);
});

Deno.test("after an outage of the pool, the first host that is back gives the others a minute", async () => {
  using site = await after(0, HUNG, onPool("ab"));
  Object.assign(site.host("a"), HUNG);
  await site.pass(30_000);
  site.host("a").hasStorage = true;
  await site.pass(55_000);
  assert.deepEqual(site.switched, []);
  await site.pass(15_000);
  assert.equal(site.host("b").lease.proof, "fence");
});

Deno.test("an eviction that fails is repeated, and one that leaves a disk uncovered is no proof", async () => {
  for (const [code, proof] of [["timeout", "fence"], ["conflict", undefined]] as const) {
    using site = onPool("ab");
    site.whileAsked = () => {
      site.whileAsked = () => {};
      throw new VirtxError(code, "no");
    };
    await after(20_000, HUNG, site);
    assert.equal(site.host("b").lease.proof, proof);
  }
});
