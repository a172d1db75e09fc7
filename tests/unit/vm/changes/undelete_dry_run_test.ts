// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { NetType } from "../../../../lib/model/enums.ts";
import { DeletedVms } from "../../../../lib/vm/changes/deleted_vms.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const WEB = { ...SMALL_VMDEF, name: "web", osdisk: diskAt("/vms/ds/web/os.qcow2") };

/** Requires the dry run to change nothing, and to say what the restore says. */
async function undelete(site: VmHost, options: { name?: string } = {}) {
  const { shared, host, registry, vms, trashSecrets } = site;
  const deleted = new DeletedVms({
    hostUuid: host.monitor.uuid,
    trash: shared.storage().trash,
    ...vms.forTrash,
    inventory: host.inventory,
    registry,
    secrets: trashSecrets,
    log: silentLogger,
  });
  const [{ id } = assert.fail()] = await deleted.list();
  const before = await site.state();
  const predicted = String(await deleted.checkRestore(id, options) ?? "");
  assert.deepEqual(await site.state(), before);
  const { vm, warnings } = await deleted.restore(id, options);
  assert.equal(predicted, warnings.join("; "));
  return { isDefined: vm !== "", predicted };
}

Deno.test("the dry run of an undelete passes if the VM comes back, also under another name", async () => {
  await using host = await VmHost.start();
  const uuid = await host.vms.create({ vmdef: WEB, host: "" });
  for (const options of [{}, { name: "ci" }]) {
    await host.vms.delete(uuid, { deletestorage: true });
    assert.deepEqual(await undelete(host, options), { isDefined: true, predicted: "" });
  }
  assert.equal((await host.vms.get(uuid)).def.osdisk.path, "/vms/ds/vm-ci/os.qcow2");
});

Deno.test("the dry run of an undelete finds a MAC address that another VM has taken", async () => {
  await using host = await VmHost.start();
  const nets = [{ name: "br0", nettype: NetType.bridge, model: 0, mac: "52:54:00:00:00:01" }] as const;
  await host.vms.delete(await host.vms.create({ vmdef: { ...WEB, nets }, host: "" }), {
    deletestorage: true,
  });
  await host.vms.create({
    vmdef: { ...WEB, name: "other", osdisk: diskAt("/vms/ds/other.raw"), nets },
    host: "",
  });
  const { isDefined, predicted } = await undelete(host);
  assert.equal(isDefined, false);
  assert.match(predicted, /is not defined again: .*"other"/);
});

Deno.test("the dry run of an undelete finds a device of the host", async () => {
  await using host = await VmHost.start();
  const { hypervisor, monitor } = host.host;
  const uuid = await host.vms.create({ vmdef: WEB, host: "" });
  const nic = "<interface type='direct'><source dev='eth0' mode='bridge'/></interface>";
  await hypervisor.define((await hypervisor.definition(uuid)).replace("</devices>", `${nic}</devices>`));
  await monitor.refresh(uuid);
  await host.vms.delete(uuid, { deletestorage: true });
  const { isDefined, predicted } = await undelete(host);
  assert.equal(isDefined, false);
  assert.match(predicted, /uses host resources/);
});
