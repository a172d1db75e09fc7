// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Runs a site on a virtual clock, with drawn durations and faults. A daemon runs each scheduler every few
 * seconds; here it only runs when it may have work, and at least every 20 minutes while work is due.
 */
import { nextTick } from "node:process";
import { setbackOf } from "../../../lib/scheduler/jobs/retries.ts";
import { currentRequester } from "../../../lib/vm/queue/requester.ts";
import { COPIES, type Origin } from "../../../lib/vm/queue/rules.ts";
import { replaced } from "../cli_in_process.ts";
import { seededRandom, VirtualTime } from "../virtual_time.ts";
import { Audit, type Daemon } from "./audit.ts";
import { Host, type World } from "./host.ts";
import { realSchedulers } from "./real_schedulers.ts";
import { DAY, type DutyKind, dutyOf, HOSTS, HOUR, MINUTE, newVms, SECOND, START, type Vm } from "./site.ts";

const BEAT_MS = 15 * SECOND;
const PASSES: readonly DutyKind[] = ["backup", "verification", "drill", "snapshot", "cycle"];

export async function simulate(days: number, seed: number): Promise<Audit> {
  const year = new Year(seed);
  const { time } = year.world;
  using _now = replaced(performance, "now", () => time.now());
  using _random = replaced(Math, "random", year.world.random);
  using _set = replaced(globalThis, "setTimeout", virtualTimeout(time));
  using _clear = replaced(globalThis, "clearTimeout", (timer) => Object(timer)[Symbol.dispose]?.());
  year.begin();
  await time.pass(days * DAY);
  return year.world.audit;
}

function virtualTimeout(time: VirtualTime): typeof setTimeout {
  const set = (task: (value: unknown) => void, ms: number, value: unknown) =>
    time.after(ms, () => task(value));
  return set as unknown as typeof setTimeout;
}

class Year {
  readonly world: World;
  readonly #vms: readonly Vm[];
  readonly #daemons: (Daemon | undefined)[] = [];

  constructor(seed: number) {
    // A tick that is asked for in a microtask comes after all of them.
    const time = new VirtualTime(() => new Promise((resolve) => queueMicrotask(() => nextTick(resolve))));
    const clock = (): number => START + time.now();
    const random = seededRandom(seed);
    const audit = new Audit(time, clock, ({ host }) => this.#daemons[host]);
    this.#vms = newVms(random);
    const vms = new Map(this.#vms.map((vm) => [vm.uuid, vm]));
    this.world = { time, clock, random, audit, vms, slots: new Map(), outages: new Map() };
  }

  begin(): void {
    const { audit, outages, clock, random } = this.world;
    for (let index = 0; index < HOSTS; index++) this.#start(index);
    for (const duty of this.#vms.flatMap(({ duties }) => duties)) audit.expect(duty, duty.next(START));
    this.#every(
      2 * HOUR,
      "restart of a guest",
      (vm, { host }) =>
        host.queue.run(vm.uuid, { kind: "start", origin: "user" }, () => host.spend(5 * SECOND)),
    );
    this.#every(
      6 * HOUR,
      "clone",
      (vm, { host }) =>
        host.queue.run(
          vm.uuid,
          { kind: "clone", origin: "user", waitsIfBusy: true },
          ({ signal }) => host.spend(host.draw(vm.sizeMs), signal),
        ),
    );
    this.#every(12 * HOUR, "migration", (vm, { host }) => this.#migrate(vm, host, "user"));
    this.#every(12 * HOUR, "rebalancing", (vm, daemon) => this.#rebalance(vm, daemon));
    this.#every(3 * DAY, "restart of a daemon", (_vm, { host }) => this.#restart(host));
    this.#every(2 * DAY, "outage", (_vm, { host }) => {
      const part = ["pool", "link", "target"][Math.floor(3 * random())];
      outages.set(`${part} ${host.index}`, clock() + host.draw(12 * HOUR));
    });
    this.#every(5 * DAY, "slow check", (vm, { host }) => host.stallVerification(vm));
    this.#every(3 * DAY, "full pool", () => this.#fillPool());
  }

  #start(index: number): void {
    const { time, clock } = this.world;
    const host = new Host(index, this.world);
    const planned = new Map<DutyKind, number>();
    const wake: Daemon["wake"] = (kind, beatMs = BEAT_MS) => {
      const waitMs = beatMs - time.now() % beatMs;
      const at = time.now() + waitMs;
      if (planned.get(kind) === at) return;
      planned.set(kind, at);
      time.after(waitMs, () => host.closing.aborted || schedulers.pass(kind));
    };
    const schedulers = realSchedulers(host, wake);
    this.#daemons[index] = { host, schedulers, wake };
    this.#assign(index);
    for (const vm of host.vms) vm.arrived = clock();
  }

  #assign(index: number): void {
    const daemon = this.#daemons[index];
    if (daemon === undefined) return;
    daemon.host.vms = this.#vms.filter(({ host }) => host === index);
    for (const kind of PASSES) daemon.wake(kind);
  }

  /** Injects a fault at random times. Most hit one of the VMs that have much work. */
  #every(meanMs: number, name: string, inject: (vm: Vm, daemon: Daemon) => Promise<unknown> | void): void {
    const { time, random, audit } = this.world;
    time.after(Math.round(-meanMs * Math.log(1 - random())), () => {
      this.#every(meanMs, name, inject);
      const vm = this.#vms[Math.floor(this.#vms.length * random() ** 3)] as Vm;
      const daemon = this.#daemons[vm.host];
      if (daemon === undefined) return;
      audit.count(name);
      inject(vm, daemon)?.catch((error) => setbackOf(error) === "busy" || reportError(error));
    });
  }

  #restart(host: Host): void {
    host.stop();
    this.#daemons[host.index] = undefined;
    this.world.time.after(host.draw(10 * MINUTE), () => this.#start(host.index));
  }

  async #migrate(vm: Vm, host: Host, origin: Origin): Promise<void> {
    const { queue, index } = host;
    if (queue.has(vm.uuid, "migration")) return;
    using _migration = await queue.run(vm.uuid, { kind: "migrate", origin }, () => {
      host.vm(vm.uuid);
      return Promise.resolve(queue.hold(vm.uuid, { kind: "migration", origin }));
    });
    await host.spend(host.draw(2 * MINUTE));
    const target = (index + 1 + Math.floor((HOSTS - 1) * this.world.random())) % HOSTS;
    if (this.#daemons[target] === undefined || vm.host !== index) return;
    vm.host = target;
    vm.arrived = this.world.clock();
    for (const duty of vm.duties) duty.overtaken = 0;
    for (const changed of [index, target]) this.#assign(changed);
  }

  #rebalance(vm: Vm, { host, schedulers }: Daemon): Promise<void> {
    const [copy] = host.queue.has(vm.uuid, ...COPIES) ? host.queue.copySignals(vm.uuid) : [];
    if (copy) this.world.audit.count("rebalancing during a copy");
    return schedulers.rebalance(vm, async () => {
      await this.#migrate(vm, host, currentRequester().origin);
      if (copy?.reason?.by === "migrate") {
        this.world.audit.violate("a rebalancing interrupts a backup", vm.uuid);
      }
    });
  }

  /** A VM's pool has no room for another backup. Its owner then lowers `--backup-keep`, for three weeks. */
  #fillPool(): void {
    const { time, random } = this.world;
    const candidates = this.#vms.filter((vm) => dutyOf(vm, "backup") && vm.backups.length >= 6);
    const vm = candidates[Math.floor(candidates.length * random())];
    const duty = vm && dutyOf(vm, "backup");
    const rule = duty?.rule;
    if (!vm || !duty || !rule || !("everyMs" in rule) || vm.capacity < Infinity) return;
    vm.capacity = vm.backups.length;
    time.after(HOUR, () => duty.rule = { ...rule, keep: 1 });
    time.after(21 * DAY, () => {
      vm.capacity = Infinity;
      duty.rule = rule;
    });
  }
}
