// SPDX-License-Identifier: GPL-2.0-or-later
/** High availability during drains. An administrator's word shortens the waits. */
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { restarts, runsOn } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";

/** No test waits for a lease to expire, so a busy machine may have time to renew them. */
const timing = { ioTimeoutS: 5, fireTimeoutS: 60 };

const virtx = async (ha: HaLab, n: number, line: string) =>
  await (await CliHost.set(ha.cluster, n)).must(line);

/** Repeats a line until it succeeds, because other hosts may not be known to be in order yet. */
async function insist(ha: HaLab, n: number, line: string): Promise<void> {
  const cli = await CliHost.set(ha.cluster, n);
  let refusal = "";
  const isDone = async () => {
    const { code, stderr } = await cli.sh(line);
    refusal = stderr;
    return code === 0 || undefined;
  };
  await until(line, isDone, 180_000, 3_000).catch(() => assert.fail(`${line}: ${refusal}`));
}

/** Cuts the power of one of two hosts, and tells the other one. */
async function kill(ha: HaLab, n: number): Promise<void> {
  await ha.host(n).crash();
  await insist(ha, 3 - n, `virtx host confirm-dead virt${n} --yes`);
}

Deno.test("a VM keeps its high availability through drains, also if its host dies", async (t) => {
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

  await step("a VM is restarted if its host dies while a drain shuts it down", async () => {
    // No host takes the guest, and it ignores the power button.
    await virtx(ha, 2, "virtx host drain virt2 --yes && virtx host drain virt1 --shutdown --yes --no-wait");
    await cluster.daemon(1).says("VmShutdown", HA_PATIENCE_MS);
    await restarts(ha, () => kill(ha, 1).then(() => insist(ha, 2, "virtx host resume virt2")));
    await ha.repair();
    await insist(ha, 2, "virtx host resume virt1 --stay");
    await ha.heal();
    assert.equal(await ha.hostOf(), 2);
  });
});
