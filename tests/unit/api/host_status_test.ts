// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning } from "../../../lib/model/enums.ts";
import { delay } from "../../../lib/std/delay.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { teamScene } from "../../support/team_scene.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const NEW = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };

function defined(name: string) {
  return { vmdef: { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, NEW) } };
}

async function eventually(isSo: () => Promise<boolean>): Promise<void> {
  for (let tries = 0; !await isSo(); tries++) {
    assert.ok(tries < 300, `never true: ${isSo}`);
    await delay(100);
  }
}

Deno.test("hosts and operations report outcomes, in the API and the CLI", async (t) => {
  await using scene = await teamScene();
  const { admin, team } = scene;
  const virtx = (line: string) =>
    runInProcess(line, { env: { VIRTX_API_SERVER: `unix:${scene.host.socket}` } });
  const blue = await team("blue", { custom: { name: "team", value: "blue" }, private: true });
  const own: string = await blue.does("POST /vms", defined("azure"));
  const other: string = await admin.does("POST /vms", defined("crimson"));
  const [{ uuid: host, fields: { name } }] = (await admin.does("GET /hosts")).items;
  const status = async () => (await admin.does("GET /placement/status")).items[0];
  const problems = async (): Promise<string[]> =>
    (await admin.does("GET /problems")).items.map(({ code }: { code: string }) => code);

  await t.step("a cordoned host starts its VMs, and refuses new ones", async () => {
    await admin.does(`PUT /hosts/${host}/cordon?dry_run=true`, {});
    assert.equal((await status()).state, "active");
    assert.equal((await blue.send(`PUT /hosts/${host}/cordon`, {})).status, 403);
    assert.equal((await virtx(`host cordon ${name} --reason old`)).code, 0);
    assert.match((await virtx("cluster status")).stdout, /^Hosts +1 cordoned$/m);
    assert.match((await virtx(`host get ${name}`)).stdout, /^Cordoned +by local .*: old$/m);
    const refused = await admin.send("POST /vms", defined("late"));
    assert.equal(refused.status, 422);
    assert.match(refused.text, /closed to new VMs/);
    assert.equal((await admin.does("POST /vms?dry_run=true", defined("late"))).fits, false);
    assert.equal((await admin.does("POST /placement/ranking", defined("late"))).items[0].fits, false);
    assert.equal((await admin.does(`GET /vms/${own}/placement`)).items[0].fits, true);
    await blue.does(`POST /vms/${own}/runstate/boot`);
  });

  await t.step(
    "a batch names its VMs, and only counts those that its private sender cannot see",
    async () => {
      const batch = { route: "POST /vms/{uuid}/runstate/pause", items: [{ uuid: own }, { uuid: other }] };
      await blue.does("POST /batches", batch);
      const listed = (await blue.does("GET /operations")).items.find(({ op }: { op: string }) =>
        op === "VmBatch"
      );
      assert.deepEqual(
        [listed.objects, listed.objectcount, listed.route],
        [[{ kind: "vm", name: "azure", uuid: own }], 2, batch.route],
      );
      assert.match((await virtx(`operation get ${listed.id}`)).stdout, /^Objects +azure and 1 more$/m);
    },
  );

  await t.step("a paused guest that stays makes the drain a problem", async () => {
    await admin.does(`POST /hosts/${host}/drain`, { deadline: 1 });
    await eventually(async () => (await status()).evacuation.state === "occupied");
    assert.equal((await status()).safetoreboot, false);
    assert.match(
      (await virtx("cluster status")).stdout,
      /^Hosts +1 in maintenance\nMaintenance +\S+: \d VMs? still runs? here$/m,
    );
    await eventually(async () => (await problems()).includes("drain_stalled"));
    assert.doesNotMatch((await blue.send("GET /placement/status")).text, /crimson/);
  });

  await t.step("the host is safe to reboot once its last guest is off", async () => {
    for (const { uuid } of (await admin.does("GET /vms")).items) {
      await admin.send(`DELETE /vms/${uuid}/runstate/boot`, { force: 2 });
    }
    assert.equal((await status()).summary, "empty: safe to reboot");
    assert.equal(JSON.parse((await virtx("host list -o json")).stdout)[0].status.safetoreboot, true);
    await eventually(async () => !(await problems()).includes("drain_stalled"));
  });

  await t.step("the cordon outlasts the maintenance", async () => {
    await admin.does(`DELETE /hosts/${host}/drain`);
    assert.equal((await status()).state, "cordoned");
    assert.equal((await virtx(`host uncordon ${name}`)).code, 0);
    await admin.does("POST /vms", defined("late"));
  });
});
