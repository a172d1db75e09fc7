// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../lab/support/browser.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { FAST_POLLING, TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

/** Neither the order of their names, nor that of their creation. */
const START_ORDER = ["db", "app", "cache"];
const ALL = "cache app db";
const DELAY_S = 6;

Deno.test("each client follows the start order, also if it is killed", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  await untilJoined(cluster);
  const desk = await CliHost.set(cluster, 1);
  const other = await CliHost.set(cluster, 2);
  const uuids = new Map<string, string>();
  const rules = { cache: "", app: "--start-order 2", db: `--start-order 1 --start-delay ${DELAY_S}s` };
  for (const [name, rule] of Object.entries(rules)) {
    const flags = `--cpu-model maximum --memory 64MiB --disk size=1MiB --host virt2 ${rule}`;
    uuids.set(name, (await desk.must(`virtx vm create -q --name ${name} ${flags}`)).trim());
  }
  const untilRunning = (at: CliHost, name: string): Promise<void> =>
    at.shows(`sleep 0.5; virsh domstate ${uuids.get(name)}`, /running/).catch(async (cause) => {
      const { stdout } = await at.sh("virtx vm list; virtx operation list -o yaml --limit 10");
      throw new Error(`${name} does not run on ${at.host.name}:\n${stdout}`, { cause });
    });
  /** By the start times of the QEMU processes on a host. */
  const requireOrder = async (at: CliHost): Promise<void> => {
    const [db = 0, app = 0, cache = 0] = await Array.fromAsync(START_ORDER, async (name) => {
      await untilRunning(at, name);
      const pid = `$(cat /run/libvirt/qemu/${uuids.get(name)}.pid)`;
      return Number(await at.must(`sed 's/.*) //' /proc/${pid}/stat | cut -d' ' -f20`)) / 100;
    });
    assert.ok(app - db >= DELAY_S && cache > app, `started at ${[db, app, cache]}`);
    await at.shows("virtx operation list --state running -o name | wc -l", /^0/);
  };
  const stopAll = async (): Promise<void> =>
    assert.equal(
      await desk.must("virtx vm stop app db cache --force"),
      "cache: stopped\napp: stopped\ndb: stopped\n",
    );
  /** Kills a command when it reports its first start. */
  const killed = (line: string): Promise<string> =>
    desk.must(
      `: >said; ${line} >said 2>&1 & until grep started said; do kill -0 $! || { cat said; exit 1; }; sleep 0.1; done; kill -KILL $!`,
    );

  await step("the CLI, also across a crash of virtxd", async () => {
    assert.match(
      await killed(`virtx vm start ${ALL} --host virt1`),
      /db: migrated from virt2 to virt1, and started/,
    );
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    await requireOrder(desk);
  });

  await step("apply", async () => {
    await desk.must("virtx export site");
    await stopAll();
    await killed("virtx apply site --yes");
    await requireOrder(desk);
    await stopAll();
  });

  await step("the web UI, which moves them off a host in maintenance", async () => {
    await desk.must("virtx host drain virt1 --for upgrade");
    await using browser = await Browser.start();
    const page = await (await browser.person(`https://${desk.host.address}:8080`)).newPage();
    await page.goto("/");
    await signIn(page, (await desk.must("virtx token create ann --role admin")).trim());
    await page.goto("/ui/vms");
    await page.getByLabel("Select all").check();
    await page.locator(".chosen").getByRole("button", { name: "Start", exact: true }).click();
    await untilRunning(other, "db");
    await page.close();
    await requireOrder(other);
    await stopAll();
  });

  await step("recover --start", async () => {
    // What virtxd recover leaves; recovery_test.ts covers that part.
    const vms = Array.from(uuids, ([name, uuid]) => ({ uuid, name, host: "lost", ran: true }));
    const plan = { format: 1, host: cluster.uuid(1), isForeign: false, isPrepared: true, hosts: [], vms };
    await desk.host.exec(["tee", "/vms/.virtxd/recovery.json"], { stdin: JSON.stringify(plan) });
    await killed("virtxd recover --start");
    await requireOrder(other);
    assert.match(await desk.must("virtxd recover --start"), /The recovery is complete/);
  });
});
