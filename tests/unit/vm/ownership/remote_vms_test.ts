// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { DRY_RUN } from "../../../../lib/model/dry_run.ts";
import { NetModel, NetType } from "../../../../lib/model/enums.ts";
import { identityOf } from "../../../../lib/model/definition/remote_vm.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { ClusterObjects } from "../../../../lib/registry/cluster_objects.ts";
import { type Reservation, RESERVATIONS } from "../../../../lib/registry/reservations.ts";
import { DeletedVms } from "../../../../lib/vm/changes/deleted_vms.ts";
import { RemoteVms } from "../../../../lib/vm/ownership/remote_vms.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const MAC = "52:54:00:aa:bb:01";
const AWAY = numberedUuid(1);
const MUNICH = numberedUuid(2);
const REFUSED = { code: "vm_at_remote" };

function named(name: string, mac = "", address?: string): Vmdef {
  return {
    ...SMALL_VMDEF,
    name,
    osdisk: diskAt(`/vms/ds/${name}/disk0.qcow2`, { size: 1 }),
    nets: [{ name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac }],
    ...address && { cloud_init: { address } },
  };
}

function reservation(uuid: string, def: Vmdef): Reservation {
  return { ...identityOf(def), uuid, remote: "munich", remoteId: MUNICH, since: 1, host: "", custom: [] };
}

/** Another host records it, so that this one has nothing in its cache. */
async function reserve({ shared: { tree } }: VmHost, entry: Reservation): Promise<void> {
  await new RemoteVms(new ClusterObjects(RESERVATIONS, { tree })).change(entry.uuid, () => entry);
}

function domain(name: string, uuid: string): string {
  return `<domain type='test'><name>${name}</name><uuid>${uuid}</uuid><memory unit='MiB'>64</memory>
    <vcpu>1</vcpu><os><type>hvm</type></os></domain>`;
}

Deno.test("no create, update or import gets the identity of a VM at a remote until it is released", async () => {
  await using host = await VmHost.start();
  const { vms } = host;
  const other = await vms.get(await vms.create({ vmdef: named("other"), host: "" }));
  const latest = identityOf(named("store", "52:54:00:aa:bb:02"));
  await reserve(host, { ...reservation(AWAY, named("shop", MAC, "192.0.2.5/24")), latest });
  const before = await host.state();
  const twins = [
    [named("shop"), "vmdef.name"],
    [named("store"), "vmdef.name"],
    [named("new", MAC), "vmdef.nets[0].mac"],
    [named("new", latest.macs[0]), "vmdef.nets[0].mac"],
    [named("new", "", "192.0.2.5/25"), "vmdef.cloud_init"],
  ] as const;
  for (const [vmdef, field] of twins) {
    await assert.rejects(vms.create({ vmdef, host: "", duplicateName: true }), REFUSED);
    assert.deepEqual((await vms.checkCreate({ vmdef, host: "" })).obstacles.map((one) => one.field), [field]);
    await assert.rejects(
      vms.update(other.uuid, {
        vmdef: { ...vmdef, osdisk: other.def.osdisk },
        deletestorage: false,
      }),
      REFUSED,
    );
  }
  const revived = { vmdef: named("new"), host: "", uuid: AWAY };
  await assert.rejects(vms.create(revived, AWAY), REFUSED);
  assert.equal((await vms.checkCreate(revived)).fits, false);
  for (const [name, uuid] of [["new", AWAY], ["shop", numberedUuid(3)]] as const) {
    await assert.rejects(
      vms.import({ host: "", vm: "", xml: domain(name, uuid), newids: false }, uuid),
      REFUSED,
    );
  }
  assert.deepEqual(await host.state(), before);

  const returning = { ...revived, vmdef: named("shop", MAC) };
  assert.equal((await vms.checkCreate({ ...returning, arrivesFrom: MUNICH })).fits, true);
  assert.equal(
    (await vms.checkCreate({ vmdef: named("shop"), host: "", arrivesFrom: numberedUuid(4) })).fits,
    false,
  );

  const { remoteVms } = vms.primitives;
  await assert.rejects(remoteVms.release(AWAY, false), /--force/);
  await remoteVms.release(AWAY, true, DRY_RUN);
  await assert.rejects(vms.create(returning, AWAY), REFUSED);
  await remoteVms.release(AWAY, true);
  assert.equal(await vms.create(returning, AWAY), AWAY);
});

Deno.test("the trash gives a VM at a remote back only as a copy, and a twin does not start", async () => {
  await using host = await VmHost.start();
  const { vms, registry, storage: { trash }, host: { inventory, monitor } } = host;
  const parts = { hostUuid: monitor.uuid, trash, inventory, registry, secrets: host.trashSecrets };
  const deleted = new DeletedVms({ ...parts, ...vms.forTrash, log: silentLogger });
  await vms.delete(await vms.create({ vmdef: named("shop", MAC), host: "" }), { deletestorage: true });
  const uuid = await vms.create({ vmdef: named("shop", MAC), host: "" });
  await vms.primitives.remoteVms.change(uuid, () => reservation(uuid, named("shop", MAC)));
  await assert.rejects(vms.boot(uuid, { cloud_init: [] }), /"shop" is at remote "munich"/);
  await vms.delete(uuid, { deletestorage: true });

  const entries = await deleted.list();
  assert.equal(entries.length, 2, "its own, and that of an earlier VM with its name and address");
  for (const [index, { id }] of entries.entries()) {
    await assert.rejects(deleted.checkRestore(id), REFUSED);
    await assert.rejects(deleted.restore(id), REFUSED);
    await assert.rejects(deleted.restore(id, { name: "shop" }), REFUSED);
    const copy = await vms.get((await deleted.restore(id, { name: `old${index}` })).vm);
    assert.notEqual(copy.uuid, uuid);
    assert.notEqual(copy.def.nets[0]?.mac, MAC);
    await vms.boot(copy.uuid, { cloud_init: [] });
  }
});

Deno.test("vm register defines no twin, but rescues an outdated VM and a namesake", async () => {
  await using host = await VmHost.start();
  const { vms, registry } = host;
  const namesake = numberedUuid(3);
  await registry.write(AWAY, domain("old", AWAY));
  await registry.write(namesake, domain("shop", namesake));
  await reserve(host, reservation(AWAY, named("shop", MAC)));
  await assert.rejects(vms.check.register(AWAY), REFUSED);
  await assert.rejects(vms.register(AWAY), REFUSED);
  assert.match(await vms.check.register(namesake) ?? "", /"shop" is at remote "munich", and keeps/);
  assert.equal(await vms.register(namesake), "defined");

  const { remoteVms } = vms.primitives;
  remoteVms.sites = {
    isUnused: () => false,
    catchUp: () => Promise.resolve(),
    sourceOf: () => Promise.resolve(undefined),
    hasVm: () => Promise.resolve(true),
    expectsDefinition: () => Promise.resolve(true),
  };
  assert.equal(await vms.register(AWAY), "defined");
  await assert.rejects(vms.boot(AWAY, { cloud_init: [] }), /is at remote "munich"/);
  remoteVms.sites = undefined;
  await assert.rejects(vms.register(AWAY), REFUSED);
});

Deno.test("one object has room for its share of 10,000 reservations", async () => {
  await using host = await VmHost.start();
  const vms = Array.from(
    { length: 700 },
    (_, index) => reservation(numberedUuid(index), named(`vm${index}`, MAC)),
  );
  await new ClusterObjects(RESERVATIONS, { tree: host.shared.tree }).change("0", () => ({ name: "0", vms }));
  await assert.rejects(host.vms.create({ vmdef: named("vm699"), host: "" }), REFUSED);
});
