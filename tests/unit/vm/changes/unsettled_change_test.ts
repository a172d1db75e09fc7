// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { UndefineFlag } from "../../../../lib/libvirt/bindings/constants.ts";
import { undefineFlags } from "../../../../lib/libvirt/bindings/domain.ts";
import { Hypervisor } from "../../../../lib/libvirt/hypervisor.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { UnsettledChange } from "../../../../lib/vm/operations/unsettled_change.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const WEB: Vmdef = { ...SMALL_VMDEF, name: "web", osdisk: diskAt("/vms/ds/web.raw", { size: 4 }) };
const MORE: Vmdef = { ...WEB, disks: [diskAt("/vms/ds/more.raw", { size: 4 })] };
const OTHER: Vmdef = { ...WEB, disks: [diskAt("/vms/ds/other.raw", { size: 4 })] };

/**
 * A host that fails at a step, and then, until it is mended, whenever it is to define a domain: libvirt is
 * away.
 */
async function failingAt(step: string): Promise<{ host: VmHost; vm: string; mend: () => void }> {
  let armed = true;
  let broken = false;
  const away = () => new VirtxError("unavailable", "injected");
  const host = await VmHost.start((point) => {
    if (!armed || point !== step) return;
    armed = false;
    broken = true;
    throw away();
  });
  const { hypervisor } = host.host;
  hypervisor.define = (xml) => {
    return broken ? Promise.reject(away()) : Hypervisor.prototype.define.call(hypervisor, xml);
  };
  return { host, vm: await host.vms.create({ vmdef: WEB, host: "" }), mend: () => void (broken = false) };
}

async function disksOf({ vms }: VmHost, vm: string): Promise<string[]> {
  const { osdisk, disks } = (await vms.get(vm)).def;
  return [osdisk, ...disks].map(({ path }) => path);
}

Deno.test("a change that stopped half-way is settled before any other on its VM, so that it undoes nothing else", async () => {
  const { host, vm, mend } = await failingAt("update.registered");
  await using _host = host;
  const { vms, shared } = host;
  const half = vms.update(vm, { vmdef: MORE, deletestorage: false });
  await assert.rejects(half, UnsettledChange);
  const message = /stopped half-way and cannot be recovered yet: .*injected/;
  await assert.rejects(vms.boot(vm, { cloud_init: [] }), { kind: "unavailable", message });
  await assert.rejects(vms.update(vm, { vmdef: OTHER, deletestorage: false }), {
    kind: "unavailable",
    message,
  });
  mend();
  await vms.update(vm, { vmdef: OTHER, deletestorage: false });
  await vms.recover();
  assert.deepEqual(await disksOf(host, vm), ["/vms/ds/web.raw", "/vms/ds/other.raw"]);
  assert.deepEqual(await shared.names(), ["other.raw", "web.raw"]);
  assert.deepEqual(await host.journal.list(), []);
});

Deno.test("a guest starts on the definition that its VM is to have", async () => {
  const { host, vm, mend } = await failingAt("update.registered");
  await using _host = host;
  await assert.rejects(host.vms.update(vm, { vmdef: MORE, deletestorage: false }), UnsettledChange);
  mend();
  await host.vms.boot(vm, { cloud_init: [] });
  assert.deepEqual(await disksOf(host, vm), ["/vms/ds/web.raw"]);
  assert.deepEqual(await host.shared.names(), ["web.raw"]);
});

Deno.test("a change is finished if other tools have started the guest with the new disk in the meantime", async () => {
  const { host, vm, mend } = await failingAt("update.registered");
  await using _host = host;
  await assert.rejects(host.vms.update(vm, { vmdef: MORE, deletestorage: false }), UnsettledChange);
  mend();
  await host.host.hypervisor.start(vm);
  await host.vms.recover();
  assert.deepEqual(await disksOf(host, vm), ["/vms/ds/web.raw", "/vms/ds/more.raw"]);
  assert.deepEqual(await host.shared.names(), ["more.raw", "web.raw"]);
  assert.equal(await host.registry.read(vm), await host.host.hypervisor.definition(vm));
  assert.deepEqual(await host.journal.list(), []);
});

Deno.test("a creation that is undone keeps UEFI variables and a TPM's state: a VM that comes back had them before", async () => {
  await using host = await VmHost.start((point) => {
    if (point === "create.registered") throw new VirtxError("unavailable", "injected");
  });
  const { hypervisor } = host.host;
  const flags: number[] = [];
  hypervisor.undefine = (vm, options = {}) => {
    flags.push(undefineFlags("QEMU", options));
    return Hypervisor.prototype.undefine.call(hypervisor, vm, options);
  };
  await assert.rejects(host.vms.create({ vmdef: WEB, host: "" }), /injected/);
  const { nvram, keepNvram, tpm, keepTpm, managedSave } = UndefineFlag;
  const wanted = keepNvram | keepTpm | managedSave;
  assert.deepEqual(flags.map((given) => given & (wanted | nvram | tpm)), [wanted]);
});
