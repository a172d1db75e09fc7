// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { buildDomainXml, parseDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { OperationLog } from "../../../../lib/vm/operations/operation_log.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("the end of a shutdown is recorded although the guest ends at that very moment", async () => {
  await using host = await VmHost.start();
  const { hypervisor, monitor } = host.host;
  const vm = numberedUuid(5);
  await hypervisor.define(buildDomainXml(vm, SMALL_VMDEF, monitor.context(SMALL_VMDEF.firmware)));
  await hypervisor.start(vm);
  const operationLog = new OperationLog({ hypervisor, clock: Date.now, log: silentLogger });
  const isActive = hypervisor.isActive.bind(hypervisor);
  await operationLog.around("VmShutdown", vm, () => {
    hypervisor.isActive = async (uuid) => {
      hypervisor.isActive = isActive;
      const answer = await isActive(uuid);
      await hypervisor.destroy(uuid, { graceful: false });
      return answer;
    };
    return Promise.resolve();
  });
  const { operations } = parseDomainXml(await hypervisor.definition(vm));
  assert.deepEqual(operations.map(({ op, status }) => [op, status]), [["VmShutdown", "completed"]]);
});
