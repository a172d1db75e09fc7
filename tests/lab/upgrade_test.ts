// SPDX-License-Identifier: GPL-2.0-or-later
/** Two secured hosts go from the previous release to this version and back, while a guest writes. */
import assert from "node:assert/strict";
import { PREVIOUS_RELEASE, versionBefore } from "../long/support/version_before.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { PATTERNS } from "../support/releases/stored_state.ts";
import { diskAt } from "../support/shared_storage.ts";
import { SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { untilJoined } from "./support/leased_lab.ts";
import { isWell, RollingUpgrade } from "./support/rolling_upgrade.ts";
import { TestLab } from "./support/test_lab.ts";

const CREATE = "virtx vm create --memory 64MiB --disk size=1MiB --name";

Deno.test(`a cluster of ${PREVIOUS_RELEASE.version} is upgraded host by host, and taken back`, async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, { executable: await versionBefore() });
  await untilJoined(cluster);
  const upgrade = await RollingUpgrade.prepare(cluster);
  const one = await CliHost.set(cluster, 1);
  const two = await CliHost.set(cluster, 2);
  const run = async (desk: CliHost, ...lines: string[]) => {
    for (const line of lines) {
      await desk.must(PATTERNS + line);
      await cluster.agreed();
    }
  };

  await step("the guest outlasts the upgrade of its host", () => upgrade.upgrade(1));

  await step("it migrates to the release and back, and loses no write", async () => {
    await upgrade.migrate(2, 1);
    await upgrade.migrate(1, 2);
    await upgrade.checkWrites();
  });

  await step("a UEFI VM moves to this version and back", () => upgrade.moveUefiVariables());

  await step("either client manages VMs of the other version", async () => {
    for (const [desk, host] of [[one, "virt2"], [two, "virt1"]] as const) {
      await run(
        desk,
        `${CREATE} on-${host} --host ${host}`,
        `virtx vm update on-${host} --memory 96MiB`,
        `virtx vm start on-${host}`,
        `virtx vm migrate on-${host} --host ${desk.host.name}`,
        `virtx vm kill on-${host} --yes`,
        `virtx vm delete on-${host} --storage --now --yes`,
      );
    }
    await isWell(cluster);
  });

  await step("the release runs a tuned VM, and continues from its memory snapshot", async () => {
    await run(
      one,
      `${CREATE} tuned --host virt1 --cpus 2 --cpu-model maximum --net bridge=br0 --os windows`,
      "put tuned 0 4 && virtx vm start tuned && virtx snapshot create tuned one --memory",
      "qemu-img info -U /vms/ds/tuned/*.layer-*.qcow2 | grep 'extended l2: true'",
      "virtx vm migrate tuned --host virt2",
    );
    await run(
      two,
      "virtx snapshot revert tuned one --yes && virtx vm kill tuned --yes",
      "virtx vm update tuned --description kept && virtx snapshot delete tuned one --yes && has tuned 0 4",
      "virtx vm migrate tuned --host virt1",
    );
    // The release has taken nothing away.
    assert.equal(await one.must("virtx vm modernize tuned"), "tuned: up to date\n");
    assert.doesNotMatch(await one.must("virtx vm export tuned"), /queues/);
  });

  await step("the release confines a member of a team that this version has made", async () => {
    await run(
      one,
      "virtx team create green --max-vms 1",
      "virtx user invite ada --role operator --team green",
      "virtx token create ci --role operator --team green -q > member",
    );
    await two.shows("virtx token list", /^ci /m);
    const token = (await one.must("cat member")).trim();
    const ask = async (path: string, body: unknown): Promise<number> =>
      Number(
        await two.must(
          `curl -sk -o /dev/null -w '%{http_code}' --oauth2-bearer ${token} https://127.0.0.1:8080${path} ` +
            `-H 'content-type: application/json' -d '${JSON.stringify(body)}'`,
        ),
      );
    const createAsMember = (name: string): Promise<number> =>
      ask("/vms", {
        vmdef: { ...SMALL_VMDEF, name, osdisk: diskAt(`/vms/ds/${name}.qcow2`, { size: 1 }) },
      });
    assert.equal(await ask(`/vms/${upgrade.guestUuid}/snapshots`, { name: "foreign" }), 404);
    assert.deepEqual([await createAsMember("green1"), await createAsMember("green2")], [201, 403]);
    await cluster.agreed();
    assert.match(await one.must("virtx quota --of-team green"), /1 of 1/);
  });

  await step("the cluster works after the last host's upgrade", async () => {
    await upgrade.upgrade(2);
    await upgrade.migrate(2, 2);
    await run(
      one,
      `${CREATE} kept --host virt1 --custom team=blue && put kept 0 1`,
      "virtx snapshot create kept one && put kept 0 2 && virtx vm backup kept",
      "virtx ha enable kept --class home --accept-no-watchdog",
      `${CREATE} gone --host virt1 && put gone 0 3 && virtx vm delete gone --storage --yes`,
      "virtx token create blue --role operator --custom team=blue --max-vms 3 -q > token",
    );
  });

  await step("the hosts go back one by one, and the guest loses no write", async () => {
    await upgrade.downgrade(1);
    await upgrade.migrate(1, 1);
    await upgrade.downgrade(2);
    await upgrade.migrate(2, 1);
    await upgrade.checkWrites();
  });

  await step("the release uses the snapshots, backups, trash, HA and tokens of this version", async () => {
    await run(
      one,
      "virtx operation list --vm kept | grep completed",
      "virtx ha status | grep kept",
      "curl -fsSk --oauth2-bearer $(cat token) https://127.0.0.1:8080/vms | grep kept",
      "virtx backup restore kept --name copy --host virt1 && has copy 0 2",
      "virtx snapshot revert kept one --yes && has kept 0 1",
      "virtx trash restore gone && has gone 0 3",
    );
  });
});
