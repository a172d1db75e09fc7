// SPDX-License-Identifier: GPL-2.0-or-later
/** High availability beside drains and virsh. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { untilShown } from "../lab/support/ha_status.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { runsOn } from "./support/ha_cases.ts";
import { HaLab } from "./support/ha_lab.ts";

/** No test waits for a lease to expire, so a busy machine may have time to renew them. */
const timing = { ioTimeoutS: 5, fireTimeoutS: 60 };

const virtx = async (ha: HaLab, n: number, line: string) =>
  await (await CliHost.set(ha.cluster, n)).must(line);

Deno.test("a VM keeps its high availability through a drain, and stays off when virsh removes it", async (t) => {
  const dependent = dependentSteps(t);
  await using ha = await HaLab.up({ hosts: 2, writers: [1], timing });
  const step = (name: string, act: () => Promise<unknown>) =>
    dependent(name, async () => void await ha.explained(act));
  const { cluster, writer: { uuid } } = ha;

  await step("a drain and a resume move the guest, and nothing restarts it", () =>
    runsOn(ha, async () => {
      await virtx(ha, 2, "virtx host drain virt1 --yes");
      await untilShown(cluster, 1, uuid, { state: "running", host: cluster.uuid(2) });
      await virtx(ha, 2, "virtx host resume virt1");
      await ha.settled();
      assert.equal(await ha.hostOf(), 1);
    }));

  await step("a VM stays off after virsh destroy and virsh undefine", async () => {
    await ha.host(1).exec(["virsh", `destroy ${uuid}; undefine ${uuid}`]);
    await untilShown(cluster, 1, uuid, { state: "stopped" });
    assert.deepEqual(await ha.runsOn(uuid), []);
    await virtx(ha, 1, `virtx vm register ${uuid} --host virt1 --yes && virtx vm start ${uuid}`);
    await ha.settled();
  });
});
