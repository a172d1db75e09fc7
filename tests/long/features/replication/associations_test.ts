// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { untilShown } from "../../../lab/support/ha_status.ts";
import { untilJoined } from "../../../lab/support/leased_lab.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import type { HaStatus } from "../../../../lib/model/api.gen.ts";

const NEVER = "--schedule '0 0 29 2 *'";
const SMALL = "--cpu-model maximum --memory 64MiB --disk size=2MiB";

Deno.test("a VM with HA, jobs and a forward is deleted, restored, cloned and switched over", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(3, { sanlock: true });
  await using agents = new AsyncDisposableStack();
  const { hosts } = sites;
  for (const n of hosts.numbers) {
    agents.use(await HostProcess.spawn(sites.desk(n).host, ["virtxd", "--network-agent"], { log: "agent" }));
  }
  const a = sites.desk(1);
  const b = sites.desk(2);
  await untilJoined(hosts);
  await a.shows("virtx host list --state active -o name", /virt3/);
  for (const desk of [a, b]) await desk.must("virtx network create lan --subnet 10.90.0.0/24");
  await a.must(`virtx vm create --name first --host virt1 ${SMALL} --net lan --start`);
  const vm = await sites.replicatedVm("db", "--net lan");
  await a.must(`virtx backup job set nightly --all ${NEVER} --pool /vms`);
  await a.must(`virtx snapshot job set hourly --vm db --vm first ${NEVER}`);
  await a.must("virtx network forward create lan tcp:5432 db");
  await a.shows("virtx ha enable db --accept-no-watchdog --priority 7 && echo enabled", /enabled/);

  /** Asserts the exit code, and that the output has all patterns. */
  const says = async (
    n: number,
    line: string,
    patterns: readonly RegExp[],
    exit: number = 0,
  ): Promise<string> => {
    const { code, stdout, stderr } = await sites.desk(n).sh(`virtx ${line}`);
    const text = (stdout + stderr).replace(/\s+/g, " ");
    assert.equal(code, exit, text);
    for (const pattern of patterns) assert.match(text, pattern);
    return text;
  };
  const priorityAt = async (n: number): Promise<number | undefined> =>
    (await hosts.daemon(n).json<HaStatus>("GET", "/ha")).vms.find(({ uuid }) => uuid === vm.uuid)?.policy
      .priority;
  const addressAt = async (n: number): Promise<string | undefined> =>
    /^\s*db .*?(10\.90\.0\.\d+)/m.exec(await sites.desk(n).must("virtx network get lan"))?.[1];
  const pinned = [/snapshot job "hourly"/, /port forward "tcp-5432"/, /high availability/];
  const all = [...pinned, /backup job "nightly"/];

  await step("a deletion names all of it three times, and an undelete brings HA back", async () => {
    await vm.must("vm backup --pool /vms");
    await says(3, "vm delete db --dry-run", all);
    await says(3, "vm delete db --storage --force", [...all, /pass --yes/], 64);
    await says(3, "vm delete db --storage --force --yes", [...all, /replication to "b"/]);
    await a.shows("virtx problem list -o json", /names 1 deleted VM/);
    assert.doesNotMatch(await says(1, "trash restore db --dry-run", []), /loses/);
    assert.doesNotMatch(await says(1, "trash restore db --host virt3", []), /loses/);
    assert.equal(await priorityAt(3), 7);
  });

  await step("a restore from a backup brings HA back, and a clone says that it has none", async () => {
    await says(3, "vm delete db --storage --now --yes", all);
    await a.shows("virtx vm list -o name", /^first\s*$/);
    assert.doesNotMatch(await says(1, "backup restore db --host virt1 --start --yes", []), /loses/);
    await untilShown(hosts, 1, vm.uuid, { state: "running" });
    assert.equal(await priorityAt(1), 7);
    const [losses = "", effects = ""] = (await says(1, "vm clone db copy --dry-run", pinned)).split(
      "effect:",
    );
    assert.doesNotMatch(losses, /nightly/);
    assert.match(effects, /gains backup job "nightly"/);
  });

  await step("a switchover names its losses at both sites, and keeps the address", async () => {
    const address = await addressAt(1);
    assert.ok(address);
    await vm.must("snapshot create before");
    await sites.sync(vm);
    const losses = [...all, /snapshots stay behind/, /no other host can take it/];
    for (const n of [1, 2]) await says(n, "replica get db", losses);
    await says(2, "replica promote db", losses, 64);
    await says(1, "vm switchover db --force --dry-run", losses);
    await says(1, "vm switchover db --force", losses, 64);
    assert.doesNotMatch(await says(1, "vm switchover db --force --yes", losses), /loses address/);
    assert.equal(await addressAt(2), address);
  });

  await step("the missing backups are a problem until a job covers it", async () => {
    await b.shows("virtx problem list -o json", /^(?=[^]*ha_not_restored)(?=[^]*backup_uncovered)/);
    await b.must(`virtx backup job set local --all ${NEVER} --pool /vms`);
    await b.shows("virtx problem list -o json | grep -c backup_uncovered", /^0/);
  });

  await step("back home it has everything again", async () => {
    await sites.until(2, "db", ({ synced }) => synced > 0);
    const regained = /gains backup job "nightly", snapshot job "hourly" and port forward "tcp-5432"/;
    const output = await says(2, "vm switchover db --force --yes", [regained]);
    assert.deepEqual(output.match(/loses .*?(?= effect:|$)/g), ['loses backup job "local"']);
    await untilShown(hosts, 1, vm.uuid, { state: "running" });
    assert.equal(await priorityAt(1), 7);
  });

  await step("a policy that the remote can honour moves, even if its daemon is killed", async () => {
    await a.must("virtx ha enable db --class home --priority 8");
    await sites.until(1, "db", ({ synced }) => synced > 0);
    await sites.killAt(2, "promotion.defined", () => a.sh("virtx vm switchover db --force --yes"));
    await untilShown(hosts, 2, vm.uuid, { state: "running" });
    assert.equal(await priorityAt(2), 8);
  });
});
