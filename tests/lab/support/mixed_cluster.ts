// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { MigrationState, Runstate } from "../../../lib/model/enums.ts";
import { until } from "../../../scripts/lab/until.ts";
import { versionBefore } from "../../long/support/version_before.ts";
import { isSince } from "../../support/releases/recordings.ts";
import { PATTERNS } from "../../support/releases/stored_state.ts";
import { diskAt } from "../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { CliHost } from "./cli_host.ts";
import { LabCluster } from "./lab_cluster.ts";
import { untilJoined } from "./leased_lab.ts";
import { Traveller } from "./migration_cluster.ts";
import { TestLab } from "./test_lab.ts";

/** Longer than a host takes to look at its storage again. */
export const SETTLE_MS = 30_000;
/** The expected answer of /readyz. */
const WELL = { ready: true, degraded: [] };

/**
 * Makes sure that every host is ready, and that none says of itself or of another that something is wrong.
 */
export async function isWell(cluster: LabCluster): Promise<void> {
  for (const n of cluster.numbers) {
    let said: unknown;
    await until(`host ${n} to be well`, async () => {
      said = await (await cluster.daemon(n).fetch("/readyz")).json();
      return isDeepStrictEqual(said, WELL) || undefined;
    }, SETTLE_MS).catch((cause) => assert.fail(`${cause}: ${JSON.stringify(said)}`));
  }
}

export async function arrives(traveller: Traveller, to: number, by: number, options = {}): Promise<void> {
  await traveller.begin(to, options, by);
  const { state, reason } = await traveller.ended(by);
  assert.deepEqual([state, reason], [MigrationState.completed, ""]);
}

/** Upgrades one of two hosts of a real release, works on both, and downgrades it again. */
export async function sharesCluster(t: Deno.TestContext, release: string, commit: string): Promise<void> {
  const before = { executable: await versionBefore(commit) };
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, before);
  await untilJoined(cluster);
  const web = await Traveller.idle(cluster, "web");
  await web.start();
  await cluster.startDaemon(1);
  await cluster.complete();
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const run = async (desk: CliHost, ...lines: string[]) => {
    for (const line of lines) {
      await desk.must(PATTERNS + line);
      await cluster.agreed();
    }
  };
  const create = "virtx vm create --memory 64MiB --disk size=1MiB --name";

  await t.step("a running VM migrates both ways", async () => {
    for (const to of [2, 1]) {
      await arrives(web, to, to);
      await web.restsOn(to, Runstate.running, SETTLE_MS);
    }
  });

  await t.step("either client manages VMs of the other version", async () => {
    for (const [desk, host] of [[one, "virt2"], [two, "virt1"]] as const) {
      await run(
        desk,
        `${create} on-${host} --host ${host}`,
        `virtx vm update on-${host} --memory 96MiB`,
        `virtx vm start on-${host}`,
        `virtx vm migrate on-${host} --host ${desk.host.name}`,
        `virtx vm kill on-${host} --yes`,
        `virtx vm delete on-${host} --storage --now --yes`,
      );
    }
    await isWell(cluster);
  });

  await t.step("a create that is forwarded to the release avoids the disk of an earlier VM", async () => {
    await run(one, `${create} reused --host virt2`, "virtx vm delete reused --yes");
    await run(one, `${create} reused --host virt2`);
    assert.match(await one.must("virtx vm get reused"), /reused[/.]disk1\.qcow2/);
    await run(one, "virtx vm delete reused --storage --now --yes");
  });

  await t.step("the release runs a tuned VM, and continues from its memory snapshot", async () => {
    await run(
      one,
      `${create} tuned --host virt1 --cpus 2 --cpu-model maximum --net bridge=br0 --os windows`,
      "put tuned 0 4 && virtx vm start tuned && virtx snapshot create tuned one --memory",
      // 0.2.0 cannot read overlays with subclusters.
      `qemu-img info -U /vms/ds/tuned/*.layer-*.qcow2 | grep 'extended l2: ${release !== "0.2.0"}'`,
      "virtx vm migrate tuned --host virt2",
    );
    await run(
      two,
      "virtx snapshot revert tuned one --yes && virtx vm kill tuned --yes",
      "virtx vm update tuned --description kept && virtx snapshot delete tuned one --yes && has tuned 0 4",
      "virtx vm migrate tuned --host virt1",
    );
    // Only windows11 gets a generation ID from the start. The release has taken nothing else away.
    assert.equal(
      await one.must("virtx vm modernize tuned"),
      "tuned: done: add a generation ID, by which Windows notices a revert or a restore\n",
    );
    assert.doesNotMatch(await one.must("virtx vm export tuned"), /queues/);
  });

  await t.step(
    "teams and accounts wait for the upgrade, and a downgraded host confines a member",
    async () => {
      const team = "virtx team create green --max-vms 1";
      const user = "virtx user invite ada --role operator";
      for (const line of isSince(release, "0.6.0") ? [] : [team, user]) {
        assert.match(
          (await one.sh(line)).stderr,
          /virt2.* upgrade|upgrade.*virt2/,
        );
      }
      await cluster.startDaemon(2);
      await cluster.complete();
      await run(
        one,
        team,
        `${user} --team green`,
        "virtx token create ci --role operator --team green -q > member",
      );
      await cluster.startDaemon(2, before);
      await cluster.complete();
      const token = (await one.must("cat member")).trim();
      const ask = async (path: string, body: unknown): Promise<number> =>
        Number(
          await two.must(
            `curl -sk -o /dev/null -w '%{http_code}' --oauth2-bearer ${token} https://127.0.0.1:8080${path} ` +
              `-H 'content-type: application/json' -d '${JSON.stringify(body)}'`,
          ),
        );
      // Later releases add the tag of the scope by themselves.
      const custom = release === "0.2.0" ? [{ name: "team", value: "green" }] : [];
      const createAsMember = (name: string): Promise<number> =>
        ask("/vms", {
          vmdef: { ...SMALL_VMDEF, name, custom, osdisk: diskAt(`/vms/ds/${name}.qcow2`, { size: 1 }) },
        });
      assert.equal(await ask(`/vms/${web.vm}/snapshots`, { name: "foreign" }), 403);
      assert.deepEqual([await createAsMember("green1"), await createAsMember("green2")], [201, 403]);
      await cluster.agreed();
      assert.match(await one.must("virtx quota --of-team green"), /1 of 1/);
    },
  );

  await t.step("after a downgrade, snapshots, backups, trash, HA and tokens still work", async () => {
    await run(
      one,
      `${create} kept --host virt1 --custom team=blue && put kept 0 1`,
      "virtx snapshot create kept one && put kept 0 2 && virtx vm backup kept",
      "virtx ha enable kept --class home --accept-no-watchdog",
      `${create} gone --host virt1 && put gone 0 3 && virtx vm delete gone --storage --yes`,
      "virtx token create blue --role operator --custom team=blue --max-vms 3 -q > token",
    );
    await cluster.startDaemon(1, before);
    await cluster.complete();
    await isWell(cluster);
    await run(
      one,
      "virtx operation list --vm kept | grep completed",
      "virtx ha status | grep kept",
      "curl -fsSk --oauth2-bearer $(cat token) https://127.0.0.1:8080/vms | grep kept",
      "virtx backup restore kept --name copy --host virt1 && has copy 0 2",
      "virtx snapshot revert kept one --yes && has kept 0 1",
      "virtx trash restore gone && has gone 0 3",
    );
    await web.powerOff();
  });
}
