// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { errorMessage } from "../../../lib/model/error.ts";
import { deadAfterS, type LeaseTiming } from "../../../lib/model/lease.ts";
import { monotonicS } from "../../../lib/posix/monotonic.ts";
import { delay } from "../../../lib/std/delay.ts";
import { freeze } from "../../../scripts/lab/faults/processes.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { labHasFixedFireTimeout, withFireTimeout } from "../../../scripts/lab/sanlock.ts";
import { until } from "../../../scripts/lab/until.ts";
import { FuseStorage } from "../../lab/support/fuse_storage.ts";
import { HA_PATIENCE_MS, haStatus } from "../../lab/support/ha_status.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../lab/support/leased_lab.ts";
import { Lun } from "../../lab/support/lun.ts";
import { TestLab } from "../../lab/support/test_lab.ts";
import { WriterDisk } from "../../lab/support/writer_guest.ts";
import { disk } from "../../support/vmdef_examples.ts";
import { startWriter } from "./contested_disk.ts";

/** A VM with high availability whose guest notices a second writer on its LUN. */
export interface Writer {
  readonly uuid: string;
  readonly written: WriterDisk;
}

export interface HaLabOptions {
  readonly hosts: number;
  /** For each writer, the host on which it starts. */
  readonly writers: readonly number[];
  /** By default the shortest times that the lab's sanlock allows. */
  readonly timing?: LeaseTiming;
  /** True by default. */
  readonly watchdog?: boolean;
}

/**
 * Hosts with sanlock, each with its own mount of /vms that can hang, and VMs with high availability. Their
 * LUNs stay within reach whatever becomes of /vms, and QEMU does not lock them. So only leases keep two
 * guests apart.
 */
export class HaLab implements AsyncDisposable {
  readonly writers: Writer[] = [];
  readonly #held = new AsyncDisposableStack();
  readonly #luns: Lun[] = [];
  readonly #storages = new Map<number, FuseStorage>();
  #cluster: LabCluster | undefined;

  private constructor(readonly timing: LeaseTiming, readonly hasWatchdog: boolean) {}

  static async up({ hosts, writers, timing, watchdog = true }: HaLabOptions): Promise<HaLab> {
    await using starting = new AsyncDisposableStack();
    timing ??= { ioTimeoutS: 2, fireTimeoutS: await labHasFixedFireTimeout() ? 60 : 10 };
    const ha = starting.use(new HaLab(timing, watchdog));
    await ha.#start(hosts, writers);
    starting.move();
    return ha;
  }

  get cluster(): LabCluster {
    assert.ok(this.#cluster);
    return this.#cluster;
  }

  host(n: number): LabHost {
    return this.cluster.host(n);
  }

  /** The first writer. */
  get writer(): Writer {
    assert.ok(this.writers[0]);
    return this.writers[0];
  }

  /** Gives a VM high availability. It may lose any number of hosts in a row, as it does in these tests. */
  async protect(vm: string, policy: object = {}): Promise<void> {
    const all = { maxhostlosses: 1_000, maxrestarts: 1_000, nowatchdog: !this.hasWatchdog, ...policy };
    // It is refused until the other hosts are known to be in order.
    let refusal = "";
    const isDone = () =>
      this.cluster.daemon(1).json("PUT", `/vms/${vm}/ha`, all).then(
        () => true,
        (error) => void (refusal = errorMessage(error)),
      );
    await until("high availability", isDone, 120_000, 2_000).catch(() => assert.fail(refusal));
  }

  /** Restarts the daemon of a host so that it halts at a fault point. */
  async haltAt(n: number, point: string): Promise<void> {
    await this.cluster.startDaemon(n, { ...this.#options, env: { VIRTX_TEST_STOP_AT: point } });
    await this.settled();
  }

  /** The storage of a host hangs until the result is disposed. */
  hang(n: number): Disposable {
    const storage = this.#storages.get(n);
    assert.ok(storage);
    return storage.hang();
  }

  /** Stops all of a host but its watchdog, until the result is disposed. The guests go on first. */
  async freezeHost(n: number): Promise<AsyncDisposable> {
    await using frozen = new AsyncDisposableStack();
    const host = this.host(n);
    const guests = await this.#guestsOn(n);
    frozen.use(this.cluster.freezeDaemon(n));
    for (const service of ["serf", "libvirtd", "sanlock"] as const) frozen.use(await freeze(host, service));
    if (this.hasWatchdog) frozen.use(await freeze(host, "wdmd"));
    for (const guest of guests) frozen.use(await freeze(host, { guest }));
    return frozen.move();
  }

  /** Switches on the hosts that are off, starts what is missing on the others. */
  async repair(hosts: readonly number[] = this.cluster.numbers): Promise<void> {
    const { cluster } = this;
    await Promise.all(hosts.map(async (n) => {
      const host = this.host(n);
      await cluster.lab.lab.boot(host);
      // Its watchdog may reset it at any moment, so only the host itself can tell.
      const wasOff = (await host.run(["mountpoint", "-q", "/dev/mapper"])).code !== 0;
      // That has written the same settings again. virtxd would take them for news that libvirt has not read.
      await host.exec(["touch", "--date=1 day ago", "/etc/libvirt/qemu.conf"]);
      if (wasOff) await this.#attach(host, n);
      if (wasOff || cluster.daemon(n).process.pid === undefined) await cluster.startDaemon(n, this.#options);
    }));
  }

  /**
   * Repairs the lab until it has {@link settled}. A watchdog may still reset a host after its fault has
   * ended.
   */
  async heal(): Promise<void> {
    let failure = "";
    const isHealed = async () => {
      try {
        await this.repair();
        return await this.#isSettled() || undefined;
      } catch (error) {
        failure = errorMessage(error);
      }
    };
    await this.explained(() =>
      until("the lab to heal", isHealed, HA_PATIENCE_MS, 2_000).catch((error) => {
        throw new Error(`${errorMessage(error)}; ${failure}`);
      })
    );
    await this.settled();
  }

  /** The hosts on which a QEMU of the VM exists. Asks neither virtxd nor libvirt. */
  async runsOn(vm: string): Promise<number[]> {
    const guests = await Promise.all(this.cluster.numbers.map((n) => this.#guestsOn(n)));
    return this.cluster.numbers.filter((_, at) => guests[at]?.includes(vm));
  }

  /** The host of a writer. It must run on exactly one. */
  async hostOf({ uuid }: Writer = this.writer): Promise<number> {
    const [n, ...others] = await this.runsOn(uuid);
    assert.ok(n !== undefined && others.length === 0, `the VM runs on [${[n, ...others]}]`);
    return n;
  }

  /**
   * Waits until each writer writes on one host, only that host has its definition, and all hosts say so.
   * @throws if two guests have ever written to one disk at a time, unless that is `tolerated`
   */
  async settled({ tolerated = false } = {}): Promise<void> {
    await this.explained(() =>
      until("all VMs to run once", async () => await this.#isSettled() || undefined, HA_PATIENCE_MS, 2_000)
    );
    for (const { written } of this.writers) {
      const { sequence } = await written.marker();
      await until(
        "the guest to write",
        async () => (await written.marker()).sequence > sequence + 3 || undefined,
        60_000,
      );
      if (!tolerated) assert.equal(await written.secondWriter(), undefined, "two guests wrote at a time");
    }
  }

  /** Waits until no host is quiet because of its last join. */
  async pastQuietTimes(): Promise<void> {
    for (const n of this.cluster.numbers) {
      const { atS } = JSON.parse(await this.host(n).exec(["cat", "/run/virtxd/hold-join.json"]));
      await delay(1_000 * Math.max(0, atS + deadAfterS(this.timing) - monotonicS()));
    }
  }

  /** Forgets the lost hosts and crashes of the writers, so that no restart backs off. */
  async forgetTroubles(): Promise<void> {
    for (const { uuid } of this.writers) await this.protect(uuid);
  }

  /** Adds the ends of the daemons' logs to a failure. */
  async explained<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const logs = this.cluster.served.map((n) =>
        `virt${n}:\n${this.cluster.daemon(n).process.output.slice(-6_000)}`
      );
      throw new Error([errorMessage(error), ...logs].join("\n"), { cause: error });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#held.disposeAsync();
  }

  get #options(): { readonly args: readonly string[] } {
    const times = ["--lease-io-timeout", String(this.timing.ioTimeoutS), "--ha-cold-start", "60s"];
    return { args: ["--block-devices", "/dev/mapper/*", ...times] };
  }

  async #start(hosts: number, writers: readonly number[]): Promise<void> {
    for (const at of writers.keys()) {
      this.#luns.push(this.#held.use(await Lun.create(8, `naa.600140500000000000000000000000a${at}`)));
    }
    const prepare = withFireTimeout(this.timing.fireTimeoutS);
    const lab = this.#held.use(
      await TestLab.up({ hosts, sanlock: true, watchdog: this.hasWatchdog, prepare }),
    );
    this.#held.defer(async () => {
      for (const storage of this.#storages.values()) await storage[Symbol.asyncDispose]();
    });
    for (const [at, host] of lab.lab.hosts.entries()) await this.#attach(host, at + 1);
    const cluster = this.#cluster = this.#held.use(await LabCluster.start(lab, this.#options));
    await untilJoined(cluster);
    for (const [at, lun] of this.#luns.entries()) {
      const written = await WriterDisk.install(lun.device.backing);
      const osdisk = disk(`/dev/mapper/data${at}`);
      const uuid = await startWriter(cluster, writers[at] ?? 1, { name: `db${at + 1}`, osdisk, written });
      this.writers.push({ uuid, written });
      await this.protect(uuid);
    }
    if (writers.length > 0) await this.settled(); // hosts are only watched once a VM needs that
  }

  async #attach(host: LabHost, n: number): Promise<void> {
    await this.#storages.get(n)?.server[Symbol.asyncDispose]();
    this.#storages.set(n, await FuseStorage.mount(host));
    await host.exec([
      "sh",
      "-c",
      "mkdir -p /dev/mapper; mountpoint -q /dev/mapper || mount -t tmpfs lab /dev/mapper",
    ]);
    for (const [at, lun] of this.#luns.entries()) await lun.map(host, `/dev/mapper/data${at}`);
  }

  async #guestsOn(n: number): Promise<readonly string[]> {
    const script =
      `for p in /proc/[0-9]*; do grep -qs ^qemu-system $p/comm && tr '\\0' ' ' <$p/cmdline; done`;
    const { stdout } = await this.host(n).run(["sh", "-c", script]).catch(() => ({ stdout: "" })); // it is off
    return Array.from(stdout.matchAll(/-uuid (\S+)/g), ([, uuid = ""]) => uuid);
  }

  async #isSettled(): Promise<boolean> {
    const { cluster } = this;
    const told = await Promise.all(cluster.numbers.map((n) => haStatus(cluster, n).catch(() => undefined)));
    const isCalm = told.every((status) =>
      status?.hosts.length === told.length && status.hosts.every(({ state }) => state === "active") &&
      status.vms.every(({ state }) => state === "running" || state === "stopped")
    );
    if (!isCalm) return false;
    for (const { uuid } of this.writers) {
      const [n, ...others] = await this.runsOn(uuid);
      if (n === undefined || others.length > 0) return false;
      if (told.some((status) => status?.vms.find((vm) => vm.uuid === uuid)?.host !== cluster.uuid(n))) {
        return false;
      }
      for (const other of cluster.numbers.filter((other) => other !== n)) {
        if ((await this.host(other).run(["virsh", "domstate", uuid])).code === 0) return false;
      }
    }
    return true;
  }
}
