// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { MigrationState, MigrationType, Runstate } from "../../../lib/model/enums.ts";
import type { MigrationInfo, Vmdef, VmMigrateOptions } from "../../../lib/model/vm.ts";
import { GuestConsole } from "../../../scripts/lab/guest_console.ts";
import { until } from "../../../scripts/lab/until.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { askGuest } from "./ask_guest.ts";
import { LabCluster } from "./lab_cluster.ts";
import { installGuestImage, type LabDaemonOptions } from "./lab_daemon.ts";
import { TestLab } from "./test_lab.ts";

/** How long a migration, or an answer of the guest, may take on a busy machine. */
const PATIENCE_MS = 180_000;

/** A VM that migrates between the hosts of a cluster. Hosts are counted from 1. */
export class Traveller {
  constructor(readonly cluster: LabCluster, readonly vm: string) {}

  /** Creates it on host 1, with the lab's guest on its first disk. */
  static async create(cluster: LabCluster, name: string, vmdef: Partial<Vmdef> = {}): Promise<Traveller> {
    const image = `/vms/ds/${name}.qcow2`;
    await installGuestImage(cluster.host(1), image);
    const nets: Vmdef["nets"] = [
      { name: "br0", nettype: 1, model: 0, mac: "" },
      { name: "default", nettype: 0, model: 0, mac: "" },
    ];
    const def = { ...SMALL_VMDEF, name, osdisk: disk(image, { man: 1 }), nets, ...vmdef };
    return await Traveller.#define(cluster, def);
  }

  /**
   * Creates a VM without a system on host 1, for tests in which the guest does not matter. The firmware finds
   * nothing to boot, and waits.
   */
  static async idle(cluster: LabCluster, name: string, fields: Partial<Vmdef> = {}): Promise<Traveller> {
    const vmdef = {
      ...SMALL_VMDEF,
      name,
      osdisk: disk(`/vms/ds/${name}.qcow2`, { man: 1, prov: 1, size: 8 }),
      ...fields,
    };
    return await Traveller.#define(cluster, vmdef);
  }

  /** Creates a VM on host 1, and waits until any host can be asked about it. */
  static async #define(cluster: LabCluster, vmdef: Vmdef): Promise<Traveller> {
    const vm = await cluster.daemon(1).json<string>("POST", "/vms", { vmdef, host: cluster.uuid(1) });
    await cluster.agreed();
    return new Traveller(cluster, vm);
  }

  /** Starts it where it is, without waiting for its guest. */
  async start(by = 1): Promise<void> {
    await this.cluster.daemon(by).json("POST", `/vms/${this.vm}/runstate/boot`);
  }

  /** Boots the guest where it is, and waits until it is up. */
  async boot(by = 1): Promise<void> {
    await this.start(by);
    await using terminal = await this.console(await this.whereabouts(by));
    await terminal.up();
  }

  /** Powers it off where it is. */
  async powerOff(by = 1): Promise<void> {
    await this.cluster.daemon(by).json("DELETE", `/vms/${this.vm}/runstate/boot`, { force: 2 });
  }

  async console(n: number): Promise<GuestConsole> {
    return await GuestConsole.open(this.cluster.host(n), this.vm);
  }

  /** Makes the guest write to this much of its memory at this rate, or stop that. */
  async dirty(n: number, how: readonly [mib: number, rate: number] | "off"): Promise<void> {
    await using terminal = await this.console(n);
    await askGuest(terminal, how === "off" ? "dirty off" : `dirty ${how[0]} ${how[1]}`, /guest dirty: /);
  }

  /** Requests a migration to another host, or to the best one. Live by default. */
  async begin(to: number | undefined, options: Partial<VmMigrateOptions> = {}, by = 1): Promise<void> {
    await this.cluster.daemon(by).json("POST", this.#path, this.request(to, options));
  }

  /** Aborts the migration, and waits for its end. */
  async abort(by = 1): Promise<void> {
    await this.cluster.daemon(by).json("DELETE", this.#path);
  }

  /** The body of the request of {@link begin}. */
  request(to: number | undefined, options: Partial<VmMigrateOptions> = {}): Partial<VmMigrateOptions> {
    const host = to === undefined ? "" : this.cluster.uuid(to);
    return { host, migration_type: MigrationType.live, ...options };
  }

  async info(by = 1): Promise<MigrationInfo> {
    return await this.cluster.daemon(by).json<MigrationInfo>("GET", this.#path);
  }

  /** Waits until this number of MiB has been sent. */
  async sent(mib: number, by = 1): Promise<MigrationInfo> {
    return await until(`${mib} MiB to be sent`, async () => {
      const info = await this.info(by);
      if (hasEnded(info)) assert.fail(`The migration has ended too early: ${JSON.stringify(info)}`);
      return info.progress.transferred >= mib ? info : undefined;
    }, PATIENCE_MS);
  }

  /** Waits until a host reports the end of the migration. Returns its last report. */
  async ended(by = 1, timeoutMs = PATIENCE_MS): Promise<MigrationInfo> {
    return await until("the migration to end", async () => {
      const info = await this.info(by).catch(() => undefined); // its host may be away
      return info && hasEnded(info) ? info : undefined;
    }, timeoutMs);
  }

  /** Follows the migration to its end. Returns all reports of a host. */
  async followed(
    by: number,
  ): Promise<{ readonly seen: readonly MigrationInfo[]; readonly end: MigrationInfo }> {
    const seen: MigrationInfo[] = [];
    const end = await until(
      "the migration to end",
      async () => {
        const info = await this.info(by);
        seen.push(info);
        return hasEnded(info) ? info : undefined;
      },
      PATIENCE_MS,
      50,
    );
    return { seen, end };
  }

  /** The number of the VM's host, according to a host. */
  async whereabouts(by = 1): Promise<number> {
    const { host } = await this.cluster.daemon(by).json<{ host: string }>("GET", `/vms/${this.vm}/runstate`);
    return this.#number(host);
  }

  /** The hosts that have a QEMU of it. */
  async guests(): Promise<number[]> {
    const found = await Promise.all(this.cluster.numbers.map(async (n) => {
      const { code } = await this.cluster.host(n).run(["pgrep", "--full", `guest=${this.vm}`]);
      return code === 0 ? [n] : [];
    }));
    return found.flat();
  }

  /**
   * Waits until the cluster has settled, and until every host reports the VM on that host and in that state.
   */
  async restsOn(n: number, runstate: Runstate = Runstate.running, settleMs?: number): Promise<void> {
    await this.cluster.settled(settleMs);
    const { served } = this.cluster;
    const seen = await Promise.all(served.map(async (by) => [
      await this.whereabouts(by),
      await this.cluster.daemon(by).runstate(this.vm),
    ]));
    assert.deepEqual(seen, served.map(() => [n, runstate]));
    assert.deepEqual(await this.guests(), runstate === Runstate.poweroff ? [] : [n]);
  }

  /** Checks that the guest responds. Returns its uptime in seconds. */
  async answersOn(n: number): Promise<number> {
    await using terminal = await this.console(n);
    return await until("the guest to answer", async () => {
      await terminal.send("status");
      const found = await terminal.expect(/guest status: \S+ up ([\d.]+) s/, 5_000).catch(() => undefined);
      return found && Number(found[1]);
    }, PATIENCE_MS);
  }

  get #path(): string {
    return `/vms/${this.vm}/runstate/migrate`;
  }

  #number(uuid: string): number {
    const found = this.cluster.numbers.find((n) => this.cluster.uuid(n) === uuid);
    assert.ok(found, `"${uuid}" is no host of the lab`);
    return found;
  }
}

/** Whether a migration is over. */
function hasEnded({ state }: MigrationInfo): boolean {
  return state === MigrationState.completed || state === MigrationState.cancelled ||
    state === MigrationState.failed;
}

/** A lab with a daemon on each host, for VMs to travel in. */
export class MigrationCluster implements AsyncDisposable {
  private constructor(
    readonly lab: TestLab,
    readonly cluster: LabCluster,
    readonly resources: AsyncDisposableStack,
  ) {}

  /** @param o.certified see {@link TestLab.up} */
  static async up(
    hosts: number,
    { certified = true, ...options }: LabDaemonOptions & { readonly certified?: boolean } = {},
  ): Promise<MigrationCluster> {
    await using resources = new AsyncDisposableStack();
    const lab = resources.use(await TestLab.up({ hosts, certified }));
    const cluster = resources.use(await LabCluster.start(lab, options));
    return new MigrationCluster(lab, cluster, resources.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resources.disposeAsync();
  }
}
