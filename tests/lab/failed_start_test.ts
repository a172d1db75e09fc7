// SPDX-License-Identifier: GPL-2.0-or-later
/** After its first checks have refused a start with own XML, libvirt would lose all new definitions. */
import assert from "node:assert/strict";
import type { Vm } from "../../lib/model/vm.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import { borrowLab } from "./support/shared_lab.ts";

Deno.test("a VM whose start has failed can be changed, and then starts", async () => {
  await using lab = await borrowLab({ hosts: 1 });
  const host = lab.cluster.host(1);
  const daemon = lab.cluster.daemon(1);
  const osdisk = disk("/vms/ds/small.qcow2", {
    man: DiskManagement.managed,
    prov: DiskProvisioning.thin,
    size: 8,
  });
  const vmdef = { ...SMALL_VMDEF, osdisk, cpu_features: ["-typo"] };
  const uuid = await daemon.json<string>("POST", "/vms", { vmdef, host: "" });
  const boot = () => daemon.json("POST", `/vms/${uuid}/runstate/boot`);
  const sh = (line: string) => host.exec(["sh", "-c", line]);
  const stored = () => sh(`cat /etc/libvirt/qemu/${uuid}.xml`);

  await assert.rejects(boot(), /unknown CPU feature: typo/);
  assert.equal(await sh(`virsh dumpxml ${uuid}`), await sh(`virsh dumpxml --inactive ${uuid}`));

  // The same is left if virtxd is killed in such a start, or if another tool has tried it.
  await sh(`virsh dumpxml ${uuid} | sed s/typo/other/ | virsh create /dev/stdin || true`);
  assert.match(await sh(`virsh dumpxml ${uuid}`), /other/);
  const { def } = await daemon.json<Vm>("GET", `/vms/${uuid}`);
  await daemon.json("PUT", `/vms/${uuid}`, { vmdef: { ...def, cpu_features: ["-rdrand"] } });
  assert.match(await stored(), /rdrand/);
  await boot();
});
