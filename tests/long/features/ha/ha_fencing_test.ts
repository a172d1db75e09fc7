// SPDX-License-Identifier: GPL-2.0-or-later
/** High availability with fence devices. */
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { print } from "../../../../scripts/progress.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { HA_PATIENCE_MS } from "../../../lab/support/ha_status.ts";
import { IpmiBmc } from "../../../support/bmc.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { restarts } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { fenceAll, fenceSetLine, setBmc } from "../../support/lab_bmc.ts";

/** Long enough that no lease expires before a quicker proof. */
const TIMING = { ioTimeoutS: 2, fireTimeoutS: 60 };

Deno.test("a fence device shortens the wait", async (t) => {
  const step = dependentSteps(t);
  await using ha = await HaLab.up({ hosts: 2, writers: [1], timing: TIMING });
  await using held = new AsyncDisposableStack();
  const { cluster } = ha;
  const bmcs = await fenceAll(held, ha);
  const resets = () => bmcs.flatMap(({ resets }) => resets);
  const bmcOf = (n: number) => bmcs[n - 1] ?? assert.fail();
  /** Hits the writer's host, and checks that the other one logs the fence as its proof. */
  const restartCase = (
    name: string,
    fault: (n: number, faults: AsyncDisposableStack) => Promise<unknown>,
  ) =>
    step(name, () =>
      ha.explained(async () => {
        await ha.forgetTroubles();
        const n = await ha.hostOf();
        const { process } = cluster.daemon(3 - n);
        const logged = process.output.length;
        {
          await using faults = new AsyncDisposableStack();
          const seconds = await restarts(ha, async () => void await fault(n, faults));
          print(`${name}: back after ${seconds.toFixed(1)} s\n`);
        }
        assert.match(process.output.slice(logged), /availability: claimed.*proof.{1,3}fence/);
        await bmcOf(n).idle();
        await ha.heal();
      }));

  await restartCase("switched off, by Redfish", (n) => ha.host(n).crash());
  assert.deepEqual(resets(), []);

  for (const n of cluster.numbers) {
    await setBmc(await CliHost.set(cluster), `virt${n}`, bmcOf(n), "--power-on");
  }
  // A host that has just booted cuts no power.
  await ha.pastQuietTimes();
  await restartCase("hung, fenced by Redfish and switched on again", async (n, faults) => {
    faults.use(await ha.freezeHost(n));
    await until(
      "the host to be switched on",
      () => bmcOf(n).resets.includes("On") || undefined,
      HA_PATIENCE_MS,
    );
  });
  assert.deepEqual(resets(), ["ForceOff", "On"]);

  for (const n of cluster.numbers) {
    const ipmi = held.use(await IpmiBmc.start(bmcOf(n)));
    await (await CliHost.set(cluster)).must(fenceSetLine(`virt${n}`, ipmi.address));
  }
  await ha.pastQuietTimes();
  await restartCase("hung, fenced by IPMI", async (n, faults) => faults.use(await ha.freezeHost(n)));
});
