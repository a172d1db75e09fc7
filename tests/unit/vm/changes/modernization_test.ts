// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { variablesFile } from "../../../../lib/domain_xml/copies/variables.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { LOCAL_VARIABLES_ROOT, variablesPath } from "../../../../lib/model/paths.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

/** No such file exists, as with a VM that has never run. ha_policies_test.ts moves a real one. */
const LOCAL = `${LOCAL_VARIABLES_ROOT}/never-started_VARS.fd`;
const TPM = "<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>";

/** A host with a VM whose UEFI variables are in a file of the host. `at` has what happens at fault points. */
async function oldVm({ file = LOCAL, devices = "" } = {}) {
  await using resources = new AsyncDisposableStack();
  const at = new Map<string, () => Promise<unknown>>();
  const host = resources.use(await VmHost.start(async (point) => void await at.get(point)?.()));
  const { hypervisor, monitor } = host.host;
  const vmdef = { ...SMALL_VMDEF, name: "web", osdisk: diskAt("/vms/ds/os.raw", { size: 4 }) };
  const uuid = await host.vms.create({ vmdef, host: "" });
  const firmware =
    `<loader readonly='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE.fd</loader><nvram>${file}</nvram>`;
  const xml = await hypervisor.definition(uuid);
  await hypervisor.define(
    xml.replace("</os>", `${firmware}</os>`).replace("</devices>", `${devices}</devices>`),
  );
  await monitor.refresh(uuid);
  await host.vms.register(uuid);
  const held = resources.move();
  return {
    host,
    hypervisor,
    uuid,
    at,
    modernize: (isDryRun = false) => host.vms.modernize(uuid, { isDryRun }),
    /** Where libvirt and the registry have the variables, and how many changes are open. */
    state: async () => [
      variablesFile(await hypervisor.definition(uuid)),
      variablesFile(await host.registry.read(uuid) ?? ""),
      (await host.journal.list()).length,
    ],
    [Symbol.asyncDispose]: () => held.disposeAsync(),
  };
}

function fail(): Promise<never> {
  return Promise.reject(new VirtxError("storage", "injected"));
}

Deno.test("a preview changes nothing, and afterwards a VM is up to date, also while it runs", async () => {
  await using vm = await oldVm({ devices: TPM });
  const shared = variablesPath(vm.uuid);
  const preview = await vm.modernize(true);
  assert.deepEqual(preview.steps, [
    { name: "uefi_variables", what: `move its UEFI variables from ${LOCAL} to ${shared}` },
  ]);
  assert.deepEqual(preview.obstacles, []);
  assert.deepEqual(preview.warnings, []);
  assert.deepEqual(await vm.state(), [LOCAL, LOCAL, 0]);
  assert.deepEqual(await vm.modernize(), preview);
  assert.deepEqual(await vm.state(), [shared, shared, 0]);
  await vm.hypervisor.start(vm.uuid);
  assert.deepEqual(await vm.modernize(), { ...preview, steps: [] });
});

Deno.test("the preview names all obstacles, and the change is refused", async () => {
  await using vm = await oldVm({ file: "/etc/shadow" });
  await assert.rejects(vm.modernize(), /Cannot modernize VM "web": it has UEFI variables at \/etc\/shadow/);
  await vm.hypervisor.start(vm.uuid);
  const { obstacles } = await vm.modernize(true);
  assert.match(obstacles.join("\n"), /^it has UEFI variables at .*\nit is running; stop it first$/);
  await assert.rejects(vm.modernize(), { code: "wrong_state" });
  assert.deepEqual(await vm.state(), ["/etc/shadow", "/etc/shadow", 0]);
});

for (const step of ["prepared", "taken", "defined", "registered"]) {
  Deno.test(`a modernization that fails when ${step} is undone`, async () => {
    await using vm = await oldVm();
    vm.at.set(`update.${step}`, fail);
    await assert.rejects(vm.modernize(), /injected/);
    assert.deepEqual(await vm.state(), [LOCAL, LOCAL, 0]);
  });
}

Deno.test("it is undone if other tools start the guest with its old variables meanwhile", async () => {
  await using vm = await oldVm();
  vm.at.set("update.taken", () => vm.hypervisor.start(vm.uuid));
  await assert.rejects(vm.modernize(), /other tools have started it meanwhile/);
  assert.deepEqual(await vm.state(), [LOCAL, LOCAL, 0]);
});

Deno.test("it holds after a failure if other tools have started the guest with its new variables", async () => {
  await using vm = await oldVm();
  vm.at.set("update.defined", () => vm.hypervisor.start(vm.uuid).then(fail));
  assert.match((await vm.modernize()).warnings.join(), /other tools started the VM with the change/);
  assert.deepEqual(await vm.state(), [variablesPath(vm.uuid), variablesPath(vm.uuid), 0]);
});

Deno.test("recovery keeps the new variables once libvirt has them, because a guest may have used them", async () => {
  await using vm = await oldVm();
  vm.at.set("update.defined", fail).set("update.reverted", fail);
  await assert.rejects(vm.modernize(), /stopped half-way/);
  vm.at.clear();
  // As if the daemon had been killed before it undid anything.
  const [change] = await vm.host.journal.list();
  await vm.hypervisor.define(change?.newXml ?? "");
  await vm.host.vms.recover();
  assert.deepEqual(await vm.state(), [variablesPath(vm.uuid), variablesPath(vm.uuid), 0]);
});
