// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("recovery returns to a path outside the pools only if the host's own copy has that path", async () => {
  await using host = await VmHost.start();
  const { hypervisor } = host.host;
  const path = "/vms/ds/os.raw";
  const vm = await host.vms.create({
    vmdef: { ...SMALL_VMDEF, osdisk: diskAt(path, { size: 4 }) },
    host: "",
  });
  const newXml = await hypervisor.definition(vm);
  const oldXml = newXml.replace(path, "/srv/os.raw");
  const id = crypto.randomUUID();
  await host.journal.write({
    id,
    op: "update",
    vm,
    phase: "prepared",
    startedAt: 0,
    oldXml,
    newXml,
    secret: true,
    created: [],
    removed: [],
  });
  for (const [ownCopy, expected] of [[newXml.replace(path, "/srv/other.raw"), newXml], [oldXml, oldXml]]) {
    await host.secrets.write(id, { oldXml: ownCopy, newXml });
    await host.vms.recover();
    assert.equal(await hypervisor.definition(vm), expected);
  }
  assert.deepEqual(await host.journal.list(), []);
});
