// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { isGuarded, withLeases } from "../../../../lib/domain_xml/devices/leases.ts";
import type { DefinedDomain } from "../../../../lib/host/monitor.ts";
import { Leases } from "../../../../lib/lease/leases.ts";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { LEASE_FIELD, type LeaseMode } from "../../../../lib/model/lease.ts";
import { leaseKey } from "../../../../lib/model/storage/lease_key.ts";
import { GuestLeases, type GuestLeasesOptions } from "../../../../lib/vm/leases/guest_leases.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { writeLease } from "../../../support/sanlock_lease.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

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
    storage: {
      leases,
      paths: { worldWideName: () => undefined, isOnSharedMount: () => false, lockFlaw: () => "nolock" },
    },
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

Deno.test("a VM gets leases only if it asks for them or needs them", async () => {
  interface Facts {
    readonly setting?: string;
    readonly hasHa?: boolean;
    readonly mountOption?: string;
    readonly failedCheck?: string;
    readonly autostart?: boolean;
    readonly hasOlderHosts?: boolean;
  }
  const outcomeOf = async (facts: Facts): Promise<string> => {
    await using host = await VmHost.start();
    const custom = facts.setting === undefined ? [] : [{ name: LEASE_FIELD, value: facts.setting }];
    const osdisk = disk(DISK, { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1 });
    await host.vms.create({ vmdef: { ...SMALL_VMDEF, osdisk, custom }, host: "" }, VM);
    const { hypervisor } = host.host;
    const xml = await hypervisor.definition(VM);
    const nothing = () => Promise.resolve();
    const options = {
      hypervisor: Object.assign(hypervisor, { kept: () => Promise.resolve({ autostart: facts.autostart }) }),
      storage: {
        leases: { areUsed: () => true, requireReady: nothing, requireFree: nothing, create: nothing },
        paths: Object.assign(host.storage.paths, { lockFlaw: () => facts.mountOption }),
        pools: { missedLocks: () => facts.failedCheck },
      },
      haRecords: { isProtected: () => facts.hasHa },
      hasOlderHosts: () => facts.hasOlderHosts,
      vms: { what: () => "start", refresh: nothing },
      work: { requireStorage: nothing },
      log: silentLogger,
    };
    const control = new OperationHandle();
    await new GuestLeases(options as unknown as GuestLeasesOptions)
      .start({ uuid: VM, xml } as DefinedDomain, nothing, control);
    if (!isGuarded(await hypervisor.definition(VM))) return "locks";
    return control.warningDetail ? "warning" : "lease";
  };
  const cases: readonly (readonly [Facts, string])[] = [
    [{}, "locks"],
    [{ setting: "yes" }, "lease"],
    [{ hasHa: true }, "lease"],
    [{ mountOption: "nolock" }, "lease"],
    [{ failedCheck: "the pool has failed its check" }, "lease"],
    [{ autostart: true }, "lease"],
    [{ hasOlderHosts: true }, "lease"],
    [{ setting: "no", autostart: true, hasOlderHosts: true }, "locks"],
    [{ setting: "no", hasHa: true }, "warning"],
  ];
  for (const [facts, outcome] of cases) assert.equal(await outcomeOf(facts), outcome, JSON.stringify(facts));
});
