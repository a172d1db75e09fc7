// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { withLeases } from "../../../../lib/domain_xml/devices/leases.ts";
import type { DefinedDomain } from "../../../../lib/host/monitor.ts";
import { Leases } from "../../../../lib/lease/leases.ts";
import type { LeaseMode } from "../../../../lib/model/lease.ts";
import { leaseKey } from "../../../../lib/model/storage/lease_key.ts";
import { GuestLeases, type GuestLeasesOptions } from "../../../../lib/vm/leases/guest_leases.ts";
import { writeLease } from "../../../support/sanlock_lease.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const VM = numberedUuid(1);
const [DISK, FORMER] = ["/vms/ds/a.raw", "/vms/ds/former.raw"];
const XML = `<domain><name>a</name><uuid>${VM}</uuid><devices><disk device='disk'><source file='${DISK}'/>
  <alias name='ua-M_U_virtio__0'/></disk></devices></domain>`;

/** Starts a guest that gets no leases. tests/lab/leases_test.ts has those that do. */
function start(shared: SharedStorage, xml: string, mode: LeaseMode, managedSave = false): Promise<void> {
  const leases = Object.defineProperties(new Leases({ tree: shared.tree, hostUuid: numberedUuid(7) }), {
    mode: { value: mode },
    areUsed: { value: () => Promise.resolve(mode !== "off") },
  });
  const options = {
    hypervisor: {
      definitionWithSecrets: () => Promise.resolve(xml),
      replaceDefinition: () => Promise.resolve(xml),
      kept: () => Promise.resolve({ managedSave }),
    },
    storage: { leases, paths: { worldWideName: () => undefined, isOnSharedMount: () => false } },
    vms: { what: () => "start", refresh: () => Promise.resolve() },
    log: silentLogger,
  };
  return new GuestLeases(options as unknown as GuestLeasesOptions)
    .start({ uuid: VM, xml } as DefinedDomain, () => Promise.resolve());
}

Deno.test("a guest that starts without leases respects those of its disks", async () => {
  await using shared = await SharedStorage.create();
  await writeLease(shared, DISK, 3);
  await assert.rejects(start(shared, XML, "off"), { code: "lease_held" });
  await assert.rejects(start(shared, withLeases(XML, [VM]), "off"), { code: "lease_held" });
  await assert.rejects(start(shared, XML, "auto", true), { code: "lease_held" }); // from a saved memory
});

Deno.test("the lease of a disk that a VM no longer has does not keep it from starting", async () => {
  await using shared = await SharedStorage.create();
  await writeLease(shared, FORMER, 3);
  await start(shared, withLeases(XML, [VM, leaseKey(FORMER) ?? ""]), "off");
});
