// SPDX-License-Identifier: GPL-2.0-or-later
/** What the short and the long test of a rolling upgrade share. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { PREVIOUS_VERSION } from "../../../lib/model/cluster/previous_release.ts";
import {
  DiskManagement,
  DiskProvisioning,
  Firmware,
  MigrationState,
  MigrationType,
  Runstate,
} from "../../../lib/model/enums.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { until } from "../../../scripts/lab/until.ts";
import { versionBefore } from "../../long/support/version_before.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { CliHost } from "./cli_host.ts";
import type { LabCluster } from "./lab_cluster.ts";
import type { LabDaemonOptions } from "./lab_daemon.ts";
import { Traveller } from "./migration_cluster.ts";
import { NumberingGuest } from "./numbering_guest.ts";

/** Longer than a host takes to look at its storage again. */
export const SETTLE_MS = 30_000;
/** The expected answer of /readyz. */
const WELL = { ready: true, degraded: [] };
const COLD = { migration_type: MigrationType.cold };
/** The guest fills 2.3 MiB a second. */
const GUEST_MIB = 4_096;

/**
 * Makes sure that every host is ready, and that none says of itself or of another that something is wrong.
 */
export async function isWell(cluster: LabCluster): Promise<void> {
  for (const n of cluster.numbers) {
    let said: unknown;
    await until(`host ${n} to be well`, async () => {
      said = await (await cluster.daemon(n).fetch("/readyz")).json();
      return isDeepStrictEqual(said, WELL) || undefined;
    }, SETTLE_MS).catch((cause) => assert.fail(`${cause}: ${JSON.stringify(said)}`));
  }
}

async function arrives(traveller: Traveller, to: number, by: number, options = {}): Promise<void> {
  await traveller.begin(to, options, by);
  const { state, reason } = await traveller.ended(by);
  assert.deepEqual([state, reason], [MigrationState.completed, ""]);
}

function vmdef(name: string, but: Partial<Vmdef> = {}): Vmdef {
  const made = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
  return { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, made), ...but };
}

/**
 * Has a VM go through its life on one host, while another is asked, and move to that and back; nothing is
 * left of it.
 */
async function lives(
  cluster: LabCluster,
  { name, on, by }: { readonly name: string; readonly on: number; readonly by: number },
): Promise<void> {
  const [here, there] = [cluster.daemon(on), cluster.daemon(by)];
  const vm = await there.json<string>("POST", "/vms", { vmdef: vmdef(name), host: cluster.uuid(on) });
  const traveller = new Traveller(cluster, vm);
  await traveller.restsOn(on, Runstate.poweroff, SETTLE_MS);
  const undefineAndRegister = async (): Promise<void> => {
    await cluster.host(on).exec(["virsh", "undefine", vm]);
    await there.json("PUT", `/vms/${vm}/register`, { host: cluster.uuid(on) });
    await traveller.restsOn(on, Runstate.poweroff, SETTLE_MS);
  };
  await undefineAndRegister();
  const { def } = await there.json<{ def: Vmdef }>("GET", `/vms/${vm}`);
  const more = { ...def, memory: { ...def.memory, total: 192 } };
  await there.json("PUT", `/vms/${vm}`, { vmdef: more, deletestorage: false });
  await arrives(traveller, by, by, COLD);
  await traveller.restsOn(by, Runstate.poweroff, SETTLE_MS);
  await here.json("PUT", `/vms/${vm}`, { vmdef: def, deletestorage: false });
  await here.json("POST", `/vms/${vm}/runstate/boot`);
  await here.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
  await arrives(traveller, on, by, COLD);
  await traveller.restsOn(on, Runstate.poweroff, SETTLE_MS);
  await undefineAndRegister();
  await there.json("DELETE", `/vms/${vm}`, { deletestorage: true });
  assert.equal(await exists(cluster, `/vms/ds/${name}.qcow2`), false);
  // The disk is nobody's, so that another VM may have it at once.
  const next = await there.json<string>("POST", "/vms", { vmdef: vmdef(name), host: cluster.uuid(on) });
  await new Traveller(cluster, next).restsOn(on, Runstate.poweroff, SETTLE_MS);
  await there.json("DELETE", `/vms/${next}`, { deletestorage: true });
  await cluster.settled(SETTLE_MS);
}

export async function exists(cluster: LabCluster, path: string): Promise<boolean> {
  return (await cluster.host(1).run(["test", "-e", path])).code === 0;
}

export async function createOn(
  cluster: LabCluster,
  name: string,
  on: number,
  but: Partial<Vmdef> = {},
): Promise<Traveller> {
  const body = { vmdef: vmdef(name, but), host: cluster.uuid(on) };
  return new Traveller(cluster, await cluster.daemon(on).json<string>("POST", "/vms", body));
}

/** Starts a guest, so that it has UEFI variables if it needs them, and ends it. */
async function runsOn({ cluster, vm }: Traveller, n: number): Promise<void> {
  await cluster.daemon(n).json("POST", `/vms/${vm}/runstate/boot`);
  await cluster.daemon(n).json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
}

/** Restarts the daemon of a host, by default as this version. */
export async function restartDaemon(
  cluster: LabCluster,
  n: number,
  options: LabDaemonOptions = {},
): Promise<void> {
  await cluster.startDaemon(n, options);
  await cluster.complete();
}

/** A cluster of the previous release, with a writing guest on host 1 and a stopped UEFI VM on host 2. */
export class RollingUpgrade {
  /** The guest's host. */
  #at = 1;
  #acknowledged = 0;

  private constructor(
    readonly cluster: LabCluster,
    private readonly guest: NumberingGuest,
    private readonly uefi: Traveller,
  ) {}

  static async prepare(cluster: LabCluster): Promise<RollingUpgrade> {
    const uefi = await createOn(cluster, "uefi", 2, { firmware: Firmware.uefi });
    await runsOn(uefi, 2);
    const options = { disk: "/vms/ds/writer.qcow2", sizeMiB: GUEST_MIB };
    const guest = await NumberingGuest.create(await CliHost.set(cluster), "writer", options);
    await guest.start();
    return new RollingUpgrade(cluster, guest, uefi);
  }

  get guestUuid(): string {
    return this.guest.uuid;
  }

  async upgrade(n: number): Promise<void> {
    await restartDaemon(this.cluster, n);
    await this.#requireUndisturbed();
  }

  /** Takes a host back as the manual says. */
  async downgrade(n: number): Promise<void> {
    await this.cluster.host(n).exec(["virtxd", "uninstall", "--downgrade", PREVIOUS_VERSION, "--yes"]);
    await restartDaemon(this.cluster, n, { executable: await versionBefore() });
    await this.#requireUndisturbed();
  }

  /** Migrates the guest live. @param by the host that is asked */
  async migrate(to: number, by: number): Promise<void> {
    await arrives(new Traveller(this.cluster, this.guest.uuid), to, by);
    this.#at = to;
    this.guest.desk = await CliHost.set(this.cluster, to);
    await this.#requireUndisturbed();
  }

  /** Requires every write that the guest has seen completed, and that it was started only once. */
  async checkWrites(): Promise<void> {
    await this.guest.check();
    // After a boot it would go on counting. A QEMU that receives it has the argument -incoming.
    let boots = 0;
    for (const n of this.cluster.numbers) {
      const { stdout } = await this.cluster.host(n).run([
        "cat",
        `/var/log/libvirt/qemu/${this.guest.uuid}.log`,
      ]);
      boots += stdout.split(": starting up ").slice(1).filter((run) => !run.includes("-incoming")).length;
    }
    assert.equal(boots, 1, "the guest was restarted");
  }

  async manageVmsOfBothVersions(): Promise<void> {
    await lives(this.cluster, { name: "mine", on: 1, by: 2 });
    await lives(this.cluster, { name: "yours", on: 2, by: 1 });
    await isWell(this.cluster);
  }

  async moveUefiVariables(): Promise<void> {
    const { cluster, uefi } = this;
    for (const to of [1, 2]) {
      await arrives(uefi, to, 1, COLD);
      await uefi.restsOn(to, Runstate.poweroff, SETTLE_MS);
      await runsOn(uefi, to);
    }
    assert.ok(await exists(cluster, `/vms/ds/nvram/${uefi.vm}.fd`));
  }

  /** All hosts are well, and the guest runs only on its host, and writes on. */
  async #requireUndisturbed(): Promise<void> {
    await new Traveller(this.cluster, this.guest.uuid).restsOn(this.#at, Runstate.running, SETTLE_MS);
    await isWell(this.cluster);
    const acknowledged = await this.guest.writesMore();
    assert.ok(acknowledged > this.#acknowledged, "the guest has lost its count");
    this.#acknowledged = acknowledged;
  }
}
