// SPDX-License-Identifier: GPL-2.0-or-later
/** What the short and the long test of a rolling upgrade share. */
import assert from "node:assert/strict";
import {
  DiskManagement,
  DiskProvisioning,
  Firmware,
  MigrationType,
  Runstate,
} from "../../../lib/model/enums.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import type { LabCluster } from "./lab_cluster.ts";
import type { LabDaemonOptions } from "./lab_daemon.ts";
import { Traveller } from "./migration_cluster.ts";
import { arrives, isWell, SETTLE_MS } from "./mixed_cluster.ts";

export const COLD = { migration_type: MigrationType.cold };

function vmdef(name: string, but: Partial<Vmdef> = {}): Vmdef {
  const made = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
  return { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, made), ...but };
}

/**
 * Has a VM go through its life on one host, while another is asked, and move to that and back; nothing is
 * left of it.
 */
export async function lives(
  cluster: LabCluster,
  { name, on, by }: { readonly name: string; readonly on: number; readonly by: number },
): Promise<void> {
  const [here, there] = [cluster.daemon(on), cluster.daemon(by)];
  const vm = await there.json<string>("POST", "/vms", { vmdef: vmdef(name), host: cluster.uuid(on) });
  const traveller = new Traveller(cluster, vm);
  await traveller.restsOn(on, Runstate.poweroff, SETTLE_MS); // the version before learns of it by gossip alone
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
  // Until gossip has withdrawn the source's claim, a host hands the file of an undefined VM back to it.
  // 0.1.0 does not look for it there.
  const { info } = await here.json<{ info: { version: string } }>("GET", "/openapi.json");
  if (!info.version.startsWith("0.1.")) await undefineAndRegister();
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
export async function runsOn({ cluster, vm }: Traveller, n: number): Promise<void> {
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

/** A cluster of an older version, with a Linux guest that runs on host 1 and a stopped UEFI VM on host 2. */
export class RollingUpgrade {
  #uptimeSeconds = 0;

  private constructor(readonly cluster: LabCluster, readonly web: Traveller, readonly uefi: Traveller) {}

  static async prepare(cluster: LabCluster): Promise<RollingUpgrade> {
    const web = await Traveller.create(cluster, "web");
    await web.boot();
    const uefi = await createOn(cluster, "uefi", 2, { firmware: Firmware.uefi });
    await runsOn(uefi, 2);
    const upgrade = new RollingUpgrade(cluster, web, uefi);
    await upgrade.#assertGuestContinues();
    return upgrade;
  }

  async upgradeFirstHost(): Promise<void> {
    await restartDaemon(this.cluster, 1);
    await this.web.restsOn(1, Runstate.running, SETTLE_MS);
    await isWell(this.cluster);
    await this.#assertGuestContinues();
  }

  /** @param moves each has the target and the host that is asked. The last one leads back to host 1 */
  async migrateLive(moves: readonly (readonly [to: number, by: number])[]): Promise<void> {
    for (const [to, by] of moves) {
      await arrives(this.web, to, by);
      await this.web.restsOn(to, Runstate.running, SETTLE_MS);
    }
    await this.#assertGuestContinues();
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

  async upgradeOtherHosts(): Promise<void> {
    const { cluster, web } = this;
    const others = cluster.numbers.slice(1);
    for (const n of others) {
      await restartDaemon(cluster, n);
      await isWell(cluster);
    }
    await web.restsOn(1, Runstate.running, SETTLE_MS);
    for (const to of [...others, 1]) await arrives(web, to, 1);
    await lives(cluster, { name: "new", on: 1, by: 2 });
    await this.#assertGuestContinues();
  }

  /** The guest answers on host 1, and its uptime has grown. */
  async #assertGuestContinues(): Promise<void> {
    const uptimeSeconds = await this.web.answersOn(1);
    assert.ok(uptimeSeconds > this.#uptimeSeconds, "the guest was restarted");
    this.#uptimeSeconds = uptimeSeconds;
  }
}
