// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying, stack, vm } from "../../cli/apply/support/applying.ts";

Deno.test("snapshot jobs are set by commands and by files", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const { virtx, apply, converge } = applying(daemon);
  const job = async (name: string) => JSON.parse((await virtx(`snapshot job get ${name} -o json`)).stdout);
  const file = (more: string) => `kind: snapshot-job\nname: filed\nschedule: "0 0 29 2 *"\n${more}\n`;

  await t.step("a file names a VM that it also creates", async () => {
    const files = [stack("s"), file("only: [web]\nkeep: {daily: 3}"), vm("web"), vm("web2")];
    assert.equal(await converge(files), "create vm/web, create vm/web2, create snapshot-job/filed");
    assert.partialDeepStrictEqual(await job("filed"), { vms: 1, keep: { last: 0, daily: 3 } });
    const { stdout: exported } = await virtx("export --kind snapshot-job");
    assert.match(exported, /only:\s+- web\n/);
    assert.deepEqual((await apply([exported])).steps, []);
    assert.match((await apply([file("only: [wbe]")], "", 64)).stderr, /only\[0\] must be a VM/);
    assert.match((await apply([file("")], "", 64)).stderr, /selector must be text/);
  });

  await t.step("each way to choose VMs replaces the other, and the job keeps its ID", async () => {
    const { id } = await job("filed");
    const covered = async (flags: string) => {
      await virtx(`snapshot job set filed ${flags}`);
      return (await job("filed")).vms;
    };
    assert.equal(await covered("--selector name=web"), 2);
    assert.equal(await covered("--vm test --yes"), 1);
    assert.equal(await covered("--keep-last 2"), 1);
    assert.equal(await covered("--all --exclude test"), 2);
    assert.equal((await job("filed")).id, id);
    await virtx("snapshot job delete filed");
    await converge([stack("s"), file("selector: all")]);
    assert.notEqual((await job("filed")).id, id);
  });

  await t.step("apply asks before a job or a VM's tag leaves a VM without a job", async () => {
    const tagged = (value: string) => [vm("web", `custom: {tier: ${value}}`), file("selector: tier=db")];
    const asked = async (files: readonly string[]) => (await apply(files, "", 64)).stderr;
    assert.match(
      await asked(tagged("db")),
      /Change snapshot-job\/filed \(VMs .*web2.* left without a snapshot/,
    );
    assert.equal((await job("filed")).vms, 3);
    await apply(tagged("db"), "--yes");
    assert.match(await asked(tagged("cache")), /Change vm\/web \(it would be left without a snapshot job\)/);
    await apply([file("selector: tier=db\nexclude: [web]")]);
    assert.equal((await job("filed")).vms, 0);
  });

  await t.step("mistakes are refused", async () => {
    for (
      const [flags, why] of [
        ["--schedule 2:30", /needs a schedule, and a selector/],
        ["--all --schedule 25:00", /Invalid schedule/],
        ["--all --vm web --schedule 2:30", /not both/],
        ["--all --schedule 2:30 --keep-last 0", /at least one snapshot/],
        ["--all --schedule 2:30 --keep-last 12 --keep-daily 8", /at most 19 snapshots/],
      ] as const
    ) assert.match((await virtx(`snapshot job set wrong ${flags}`, 64)).stderr, why);
  });
});
