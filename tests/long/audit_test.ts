// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { sampleOf } from "../support/walk_length.ts";

Deno.test("changes are guarded and recorded across hosts, and shown in the web UI", async (t) => {
  await using lab = await pageLab(2, true);
  const { cluster } = lab;
  const cli = await CliHost.set(cluster);
  const page = await lab.signedIn(1, "ada", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  await untilJoined(cluster);
  await cli.must("virtx vm create w4 --host virt2 --memory 64MiB --disk size=8MiB --custom owner=blue");
  const uuid = await lab.uuidOf("w4");

  await ui.job("an HA policy obeys If-Match on another host", `/ui/vms/${uuid}`, async () => {
    await cli.must("virtx ha enable w4 --class home");
    await cli.shows("virtx ha status", /w4/);
    const send = async (options?: RequestInit): Promise<Response> => {
      const response = await cluster.daemon(1).fetch(`/vms/${uuid}/ha`, options);
      await response.body?.cancel();
      return response;
    };
    const headers = {
      "content-type": "application/json",
      "if-match": `${(await send()).headers.get("etag")}`,
    };
    assert.equal((await send({ method: "PUT", headers, body: '{"priority":5}' })).status, 204);
    assert.equal((await send({ method: "PUT", headers, body: '{"priority":6}' })).status, 412);
    assert.equal((await send({ method: "DELETE", headers })).status, 412);
    await cli.shows("virtx audit --vm w4 --details", /priority: 0 \S+ 5/);
    await ui.does("Change high availability");
  });

  for (
    const [path, name, create, update] of sampleOf([
      [
        "settings/notifications",
        "ops",
        "notify create ops smtp://127.0.0.1:9 --to a@example.org",
        "notify update ops --severity critical",
      ],
      ["replication/remotes", "b", "remote invite b", "remote update b --quota 1GiB"],
      [
        `vms/${uuid}/snapshots`,
        "zero",
        "snapshot create w4 zero",
        "snapshot update w4 zero --description new",
      ],
      ["access/tokens", "ci", "token create ci --role operator", "token update ci --role viewer"],
    ], 1)
  ) {
    await cli.must(`virtx ${create}`);
    await ui.job(`a form does not overwrite virtx ${update}`, `/ui/${path}`, async () => {
      await ui.press(`Edit ${name}`);
      await ui.command();
      await cli.must(`virtx ${update}`);
      await ui.isRefused(/Someone else has changed this/);
      await page.reload();
      await ui.does(`Edit ${name}`);
    });
  }

  for (
    const line of [
      "vm update w4 --memory 128MiB --cpus 2",
      "snapshot create w4 one",
      "vm start w4",
      "vm stop w4 --force",
      "vm delete w4 --storage --yes",
    ]
  ) await cli.must(`virtx ${line}`);

  await ui.job("operations name the deleted VM", "/ui/operations", async () => {
    await sees(page, "Delete w4");
    await sees(page, "Force off w4");
  });

  await t.step("a rebalancing is one batch, and each of its moves is recorded", async () => {
    await cli.must("virtx host set virt2 --tags ssd");
    const flags = "--memory 32MiB --disk size=1MiB --cpu-model maximum --custom virtx.host-tags=ssd";
    await cli.must(`virtx vm create live ${flags} --start && virtx vm create cold ${flags}`);
    await cli.must("virtx host set virt1 --tags ssd && virtx host set virt2 --tags ''");
    await cluster.agreed();
    const { code, stderr } = await cli.sh("virtx cluster rebalance --gain 100 --apply --yes");
    assert.equal(code, 0, stderr);
    for (const name of ["live", "cold"]) {
      assert.match(stderr, new RegExp(`^${name}: migrated from virt2 to virt1$`, "m"));
      await cli.shows(`virtx audit --vm ${name}`, new RegExp(`local .* migrate +${name}`));
    }
    await cli.shows("virtx audit --operation VmBatch --details", /runstate\/migrate/);
    await cli.must("virtx vm kill live --yes");
  });

  await t.step("a host that stops copies its last entries, and continues its log afterwards", async () => {
    cluster.daemon(2).process.kill("SIGTERM");
    await cluster.daemon(2).process.status;
    await cluster.startDaemon(2);
    await cli.shows("virtx audit --check --vm w4", /virt2 .* delete +w4/);
  });

  await cluster.killDaemon(2);
  await ui.job("the deletion is shown without its host", `/ui/vms/${uuid}`, async () => {
    assert.match(
      (await cli.sh("virtx audit --vm w4 --details")).stdout,
      /delete w4\n +User: local\n.*virt2 \(from the copy[^]*memory: 128 MiB/,
    );
    await page.getByRole("link", { name: "See what happened to it" }).click();
    await page.getByLabel("Object").fill("w4");
    await sees(page, "Force off");
    await ui.look("audit-list");
    await ui.press(/^Details .* Delete w4/);
    await sees(page.getByRole("dialog"), /qcow2, 8 MiB/);
    assert.equal(await page.getByRole("dialog").evaluate((dialog) => Object(dialog).scrollTop), 0);
    await ui.look("audit-deletion");
    await page.keyboard.press("Escape");
    await ui.press(/^Details .* Edit w4/);
    await sees(page.getByRole("dialog"), "64 MiB → 128 MiB");
    await ui.look("audit-update");
  });
});
