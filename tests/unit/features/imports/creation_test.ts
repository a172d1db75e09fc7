// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { planCreation } from "../../../../lib/features/imports/server/plans/creation.ts";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const PATH = "/vms/ds/old/db/db.vmx";
const UNREADABLE = "QEMU cannot read its disk";

/** Plans an import on a host that cannot copy the disks of this original while it runs. */
function planned(live: boolean | undefined, isPrototype = false) {
  const osdisk = disk("/vms/ds/db/disk0.qcow2", {
    man: DiskManagement.managed,
    prov: DiskProvisioning.thin,
    size: 8,
  });
  const vmdef = { ...SMALL_VMDEF, name: "db", osdisk };
  const obstacle = { field: "live", message: `${UNREADABLE}; make it readable, or import without --live` };
  const call = (route: string, { body }: { body: { live?: boolean } }) =>
    Promise.resolve(
      route === "POST /placement/ranking"
        ? { items: [{ host: numberedUuid(1), name: "virt1", fits: true, obstacles: [] }] }
        : { obstacles: body.live ? [obstacle] : [], warnings: [] },
    );
  const destination = {
    api: { call },
    vms: {
      readOva: () => Promise.resolve({ path: PATH, vmdef, live: true, cds: [], nics: [], warnings: [] }),
    },
    pools: () => Promise.resolve([]),
    canImport: () => !isPrototype,
  };
  const input = {
    plan: { networks: {}, datastores: {} },
    entry: { id: "db/db.vmx", name: "db", host: "virt1", live, bandwidth: 50 },
    files: { path: PATH, diskDatastores: [] },
    nics: [],
    starts: true,
  };
  return planCreation(destination as never, input as never);
}

Deno.test("an import plan falls back to a copy if a live import is refused, and says why", async () => {
  const { body, obstacles, warnings } = await planned(undefined);
  assert.deepEqual([body.live, body.bandwidth, obstacles], [false, undefined, []]);
  assert.ok(warnings.includes(`its disks are copied before it starts: ${UNREADABLE}; make it readable`));
});

Deno.test("an import plan that asks for a live import does not fall back", async () => {
  const { body, obstacles } = await planned(true);
  assert.deepEqual([body.live, obstacles.length], [true, 1]);
});

Deno.test("an import plan gives no VM to a host of the prototype", async () => {
  await assert.rejects(planned(false, true), /host "virt1" does not run virtxd/);
});
