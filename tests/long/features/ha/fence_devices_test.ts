// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostState } from "../../../../lib/model/enums.ts";
import { partition } from "../../../../scripts/lab/faults/packets.ts";
import { freeze } from "../../../../scripts/lab/faults/processes.ts";
import { LEASED } from "../../../support/vmdef_examples.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { Traveller } from "../../../lab/support/migration_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { BMC_PASSWORD, IpmiBmc } from "../../../support/bmc.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { fenceSetLine, setBmc, startBmc } from "../../support/lab_bmc.ts";

const FAST = { args: ["--lease-io-timeout", "2"] };
const PATIENCE_MS = 240_000;

async function refusal(cli: CliHost, line: string): Promise<string> {
  const { code, stdout, stderr } = await cli.sh(line);
  assert.notEqual(code, 0, line);
  return (stdout + stderr).replaceAll(/\s+/g, " ");
}

Deno.test("an administrator's word frees the leases of a host that shows no sign of life", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, FAST);
  const cli = await CliHost.set(cluster, 2);
  await untilJoined(cluster);
  const [web, db] = [
    await Traveller.idle(cluster, "web", LEASED),
    await Traveller.idle(cluster, "db", LEASED),
  ];
  await web.start();
  const confirm = "virtx host confirm-dead virt1 --yes";
  const register = ({ vm }: Traveller) =>
    cluster.daemon(2).json("PUT", `/vms/${vm}/register`, { host: cluster.uuid(2) });
  const untilMissed = () =>
    until(
      "virt2 to miss virt1",
      async () => await cluster.cstate(2, 1) === HostState.failed || undefined,
      PATIENCE_MS,
    );

  await step("it is refused for a host that answers, and for one that only renews its lease", async () => {
    assert.match(await refusal(cli, confirm), /Cannot confirm that host virt1 is dead: it (answers|renews)/);
    await using _cut = await partition([lab.host(1)], [lab.host(2)]);
    await untilMissed();
    assert.match(await refusal(cli, confirm), /it renews its leases/);
    await assert.rejects(register(web), { code: "lease_held" });
  });

  await step("after a power cut it lets another host start the VM, and is audited", async () => {
    await lab.host(1).crash();
    await cli.must(`${confirm} && ${confirm}`);
    await register(web);
    await web.start(2);
    assert.match(await cli.must("virtx audit -o json"), /HostConfirmDead/);
  });

  await step("it does not count once the host is back", async () => {
    await cluster.boot(1, FAST);
    await untilJoined(cluster);
    await db.start(1);
    await using _cut = await partition([lab.host(1)], [lab.host(2)]);
    await untilMissed();
    await assert.rejects(register(db), { code: "lease_held" });
  });

  await step("a host that was only frozen ends its guests when it wakes up", async () => {
    await using _cut = await partition([lab.host(1)], [lab.host(2)]);
    await untilMissed();
    {
      await using _frozen = await freeze(lab.host(1), "sanlock");
      await cli.must(confirm);
    }
    await until(
      "the guest to end",
      async () => (await lab.host(1).status()).guests === 0 || undefined,
      PATIENCE_MS,
    );
  });
});

Deno.test("fence devices are checked when they are set, and prove that a host is off", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, FAST);
  const cli = await CliHost.set(cluster, 2);
  await using one = await startBmc(lab.host(1), () => cluster.boot(1, FAST));
  await using two = await startBmc(lab.host(2), () => cluster.boot(2, FAST));
  await using ipmi = await IpmiBmc.start(one);
  await untilJoined(cluster);

  await step("an unknown certificate and the device of another machine are refused", async () => {
    assert.ok((await refusal(cli, fenceSetLine("virt1", one.address))).includes(one.fingerprint));
    const pinned = `--fingerprint ${two.fingerprint}`;
    assert.match(
      await refusal(cli, fenceSetLine("virt1", two.address, pinned)),
      /belongs to another machine/,
    );
    const insisting = fenceSetLine("virt1", two.address, `${pinned} --system ${cluster.uuid(2)}`);
    assert.match(await refusal(cli, insisting), /is that of host virt2/);
    assert.match(await refusal(cli, fenceSetLine("virt2", ipmi.address)), /belongs to another machine/);
    assert.equal(await cli.must("virtx host fence list"), "");
  });

  await step("each host can ask the device of the other, and nobody can read a password", async () => {
    await cli.must(fenceSetLine("virt1", ipmi.address));
    await setBmc(cli, "virt2", two, "--power-on");
    assert.match(
      await cli.must("virtx host fence list"),
      /virt1 +ipmi:.*stay off.*\nvirt2 +redfish:.*pinned +power on/,
    );
    assert.match(await cli.must("virtx host fence test"), /virt1 +virt2 +ok, power is on\nvirt2 +virt1 +ok/);
    const told = await cli.must(
      "virtx host fence list -o json; virtx secret list -o json; virtx audit -o json",
    );
    assert.ok(!(told + cluster.daemon(1).process.output).includes(BMC_PASSWORD));
    assert.equal((await cli.sh(`grep -r ${BMC_PASSWORD} /vms /var/lib/virtxd --devices=skip`)).stdout, "");
  });

  await step(
    "a device that says off frees the leases, also while the authority's host is the dead one",
    async () => {
      const web = await Traveller.idle(cluster, "web", LEASED);
      await web.start();
      await lab.host(1).crash();
      await cluster.daemon(2).says("found_off");
      await cli.shows("virtx host list", /virt1 +failed/);
      await cli.must("virtx vm register web --host virt2 --yes && virtx vm start web");
      assert.deepEqual(one.resets, []);
    },
  );

  await step("a device can be removed", async () => {
    await cluster.boot(1, FAST);
    await cluster.complete();
    await cli.must("virtx host fence remove virt1");
    assert.match(await refusal(cli, "virtx host fence test virt1"), /has no fence device/);
  });
});
