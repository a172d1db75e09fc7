// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Random faults in a simulated cluster, after which all hosts must agree. VIRTX_TEST_LONG tries many more
 * seeds, and VIRTX_TEST_SEED only that one.
 */
import assert from "node:assert/strict";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { inBackground } from "../../../../lib/std/background.ts";
import { type LogLine, recordingLogger } from "../../../support/api_fixture.ts";
import { ClusterSim, type SimHost } from "../../../support/cluster_sim.ts";

const SEED = Deno.env.get("VIRTX_TEST_SEED");
const RUNS = Deno.env.has("VIRTX_TEST_LONG") ? 3_000 : 40;
const SEEDS = SEED === undefined ? Array.from({ length: RUNS }, (_, at) => at + 1) : [Number(SEED)];

const FAULTS = 30;
const HOUR_MS = 3_600_000;
/** As long as it may take Serf to meet again, and then the hosts to repair their copies. */
const RECOVERY_MS = 75_000;
const REST_MS = 30_000;

/** One run: what happens to the cluster, and what must hold afterwards. */
class Course implements Disposable {
  readonly #lines: LogLine[] = [];
  readonly #sim: ClusterSim;

  constructor(seed: number) {
    // Most clusters are small, with so few VMs that hosts often have none: the digests of those are equal.
    const size = seed % 10 === 0
      ? { hosts: 8, vmsPerHost: 20 }
      : { hosts: 2 + seed % 4, vmsPerHost: seed % 3 };
    const log = recordingLogger(this.#lines);
    this.#sim = new ClusterSim({ ...size, seed, log, hasStorage: true, wire: seed % 10 === 5 });
  }

  async run(): Promise<void> {
    const { hosts, time, random } = this.#sim;
    await this.#sim.start();
    for (let fault = 0; fault < FAULTS; fault++) {
      await this.#inflict();
      for (let change = 0; change < 4; change++) {
        const host = this.#pick(hosts);
        this.#change(host);
        // As after a request that another host has forwarded.
        if (random() < 0.3) inBackground(this.#pick(hosts).cluster?.catchUp(host.uuid) ?? Promise.resolve());
        await time.pass(400 * random());
      }
      await time.pass(15_000 * random() ** 3);
    }
    this.#heal();
    await time.pass(RECOVERY_MS);
    this.#assertAgreement();
    const { vms } = this.#sim.http;
    await time.pass(REST_MS);
    this.#assertAgreement();
    assert.equal(this.#sim.http.vms, vms, "VMs are still being requested at rest");
  }

  [Symbol.dispose](): void {
    this.#sim[Symbol.dispose]();
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#sim.random() * choices.length)] as T;
  }

  /** Creates, changes, deletes or moves a VM, whether or not the daemons run. */
  #change(host: SimHost): void {
    const vm = this.#pick([...host.vms.values()]);
    const target = this.#pick(this.#sim.hosts);
    if (vm === undefined) return void (this.#sim.random() < 0.3 && host.put());
    this.#pick([
      () => host.put(),
      () => host.changeSomething(),
      () => host.put({ uuid: vm.uuid, name: `${vm.name}+` }),
      () => host.put({ uuid: vm.uuid, runstate: Runstate.none }), // only its file in the registry is left
      () => host.remove(vm.uuid),
      () => host.remove(vm.uuid),
      () => {
        host.remove(vm.uuid);
        target.put({ ...vm, host: target.uuid, ts: target.clock() });
      },
    ])();
  }

  /** Begins or ends a random fault. */
  async #inflict(): Promise<void> {
    const sim = this.#sim;
    const { hosts, network, random } = sim;
    const host = this.#pick(hosts);
    const other = this.#pick(hosts);
    await this.#pick<() => unknown>([
      () => {
        const group = hosts.filter(() => random() < 0.5);
        sim.partition(group, hosts.filter((member) => !group.includes(member)));
      },
      () => host !== other && sim.blockOneWay(host, other),
      () => sim.heal(),
      () => sim.heal(),
      () => network.loss = this.#pick([0, 0.3, 0.6]),
      () => network.lagMs = this.#pick([0, 300, 2_000]),
      () => network.duplicates = this.#pick([0, 0.3]),
      () => sim.lostAnswers = this.#pick([0, 0.3, 0.8]),
      () => host.running ? host.stop() : host.start(),
      () => host.restart(),
      () => this.#crash(host),
      () => this.#crash(host),
      () => {
        host.forgetEpoch();
        host.skewMs = Math.round((2 * random() - 1) * HOUR_MS);
        if (host.running) host.restart();
      },
      () => host.agent.running = !host.agent.running,
      () => host.agent.reading = random() < 0.5,
      () => this.#flicker(host),
      () => this.#remove(host, other),
      () => this.#revive(host),
    ])();
  }

  /** The daemon dies and comes back to other VMs. It may count as no host until it reads the storage. */
  async #crash(host: SimHost): Promise<void> {
    const { time, random } = this.#sim;
    if (random() < 0.5) {
      for (const uuid of [...host.vms.keys()]) host.remove(uuid);
      await time.pass(2_000);
    }
    host.stop();
    await time.pass(15_000 * random());
    for (const { uuid } of [...host.vms.values()]) host.put({ uuid }); // a new daemon gives them new times
    if (random() < 0.5) host.put();
    else this.#change(host);
    host.start();
    if (random() < 0.7) return;
    await host.cluster?.stand("nobody");
    await time.pass(8_000 * random());
    await host.cluster?.stand("host");
  }

  /** Short-lived VMs, which some hosts see and others miss, on a host that one of them cannot ask. */
  async #flicker(host: SimHost): Promise<void> {
    const sim = this.#sim;
    const other = this.#pick(sim.hosts);
    if (other !== host) sim.blockOneWay(other, host);
    for (let count = 0; count < 5; count++) {
      const { uuid } = host.put();
      await sim.time.pass(1_000 * sim.random());
      host.remove(uuid);
    }
  }

  /** The host loses power. Serf may forget it, and an administrator may remove it. */
  async #remove(host: SimHost, remover: SimHost): Promise<void> {
    const { time, random, serf } = this.#sim;
    host.stop();
    host.agent.running = false;
    await time.pass(10_000);
    if (random() < 0.5) serf.announce(host.agent, undefined, 0);
    if (random() < 0.3 || !remover.knownHosts) return;
    const removal = remover.knownHosts.remove(host.uuid, { force: true }).catch((error) => {
      if (!(error instanceof VirtxError)) throw error; // it may be refused, if Serf has not noticed yet
    });
    inBackground(removal);
  }

  #revive(host: SimHost): void {
    const { agent } = host;
    agent.reading = true;
    if (!agent.running) agent.running = true;
    if (!host.running) host.start();
  }

  #heal(): void {
    const sim = this.#sim;
    Object.assign(sim.network, { loss: 0, lagMs: 0, duplicates: 0 });
    sim.lostAnswers = 0;
    sim.heal();
    for (const host of sim.hosts) this.#revive(host);
  }

  #assertAgreement(): void {
    const sim = this.#sim;
    // No host lies here, so none may ever be accused of it: that degrades the accuser for minutes.
    const complaints = this.#lines.filter(({ level, message }) =>
      level === "error" || /contradict|cannot be (understood|processed)/.test(message)
    );
    assert.deepEqual(complaints, []);
    assert.equal(sim.disagreement(), undefined);
    for (const host of sim.hosts) {
      assert.equal(sim.shownBy(host), sim.shownBy(sim.hosts[0] as SimHost));
      assert.equal(host.cluster?.unsure, undefined, `${host.name}: ${host.cluster?.unsure}`);
      // The clocks do differ.
      assert.deepEqual(host.health.conditions.filter(({ code }) => code !== "clock_skew"), []);
    }
  }
}

Deno.test("after any faults in any order all hosts list the same, and none is accused", async () => {
  for (const seed of SEEDS) {
    using course = new Course(seed);
    await course.run().catch((cause) => {
      throw new Error(`The hosts do not converge with VIRTX_TEST_SEED=${seed}`, { cause });
    });
  }
});
