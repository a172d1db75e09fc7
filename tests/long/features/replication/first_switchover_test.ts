// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { startNetworkAgent } from "../../../lab/support/network_agent.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { seededRandom } from "../../../support/virtual_time.ts";

Deno.test("vm switchover --to moves a VM that has no replica", async (t) => {
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  await using _agentA = await startNetworkAgent(a.host);
  await using _agentB = await startNetworkAgent(b.host);
  const started = async (name: string, more = ""): Promise<KnownVm> => {
    const vm = await KnownVm.start(sites.hosts, seededRandom(1), `/vms/ds/${name}`, {
      second: "b.qcow2",
      more,
    });
    await vm.write(12);
    return vm;
  };
  const requireNoReplication = async (): Promise<void> => {
    for (const desk of [a, b]) await desk.shows("virtx replica list -o json", /^\[\]/);
  };
  const requireAt = async (vm: KnownVm, site: number): Promise<void> => {
    vm.at = site;
    assert.deepEqual(await sites.running(vm), [site]);
    await vm.check(`at site ${site}`);
  };

  await a.must("virtx network create lan --subnet 198.51.100.0/24");
  const web = await started("web", "--tpm --net lan");

  await t.step("a refusal comes before any copy, and a dry run leaves nothing", async () => {
    await sites.refuses(1, "virtx vm switchover web --yes", /not replicated.*--to/);
    await sites.refuses(1, "virtx vm switchover web --to c --yes", /no remote "c"/);
    for (const mode of ["--check", "--yes"]) {
      await sites.refuses(1, `virtx vm switchover web --to b ${mode}`, /\blan\b/);
      await sites.refuses(
        1,
        `virtx vm switchover web --to b --pool /vms=/vms/ds/none ${mode}`,
        /no file pool/,
      );
    }
    await b.must("virtx network create office --subnet 198.51.100.0/24");
    await b.must("virtx vm create web --memory 64MiB --disk 1MiB");
    await sites.refuses(1, "virtx vm switchover web --to b --net lan=office --check", /"web"/);
    await b.must("virtx vm delete web --storage --now --yes");
    await web.must("vm switchover --to b --net lan=office --check");
    assert.equal(await b.must("find /vms -path '*replicas/*'"), "");
    await requireNoReplication();
    await requireAt(web, 1);
  });

  await t.step("it arrives with all of its data", async () => {
    await web.must("vm switchover --to b --net lan=office --force --no-replica --yes");
    await requireAt(web, 2);
    await requireNoReplication();
  });

  await t.step(
    "a remote that dies during the first copy leaves the guest running, and the error says what stays",
    async () => {
      const vm = await started("mail");
      const line = "virtx vm switchover mail --to b --force --no-replica --yes";
      await sites.killAt(
        2,
        "replica.written",
        () => sites.refuses(1, line, /stays replicated for another attempt/),
      );
      await requireAt(vm, 1);
      await a.must(line);
      await requireAt(vm, 2);
    },
  );
});
