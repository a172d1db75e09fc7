// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../lab/support/browser.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { TwoSites } from "../lab/support/two_sites.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

/** Neither the order of their names, nor that of their creation or their HA priorities. */
const START_ORDER = ["db", "app", "cache"];
const ALL = "cache app db";
const DELAY_S = 6;

Deno.test("every way to start VMs follows their start order, also if its client is killed", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(3, { sanlock: true });
  await using browser = await Browser.start();
  await untilJoined(sites.hosts);
  const desk = sites.desk(1);
  const uuids = new Map<string, string>();
  const rules = { cache: "", app: "--start-order 2", db: `--start-order 1 --start-delay ${DELAY_S}s` };
  for (const [name, rule] of Object.entries(rules)) {
    const flags = `--cpu-model maximum --memory 64MiB --disk size=1MiB --host virt3 --autostart yes ${rule}`;
    uuids.set(name, (await desk.must(`virtx vm create -q --name ${name} ${flags}`)).trim());
  }
  const untilRunning = (n: number, name: string): Promise<void> =>
    sites.desk(n).shows(`sleep 0.5; virsh domstate ${uuids.get(name)}`, /running/).catch(async (cause) => {
      const { stdout } = await sites.desk(n).sh("virtx vm list; virtx operation list -o yaml --limit 10");
      throw new Error(`${name} does not run on host ${n}:\n${stdout}`, { cause });
    });
  /** By the start times of the QEMU processes on a host. */
  const requireOrder = async (n: number): Promise<void> => {
    const [db = 0, app = 0, cache = 0] = await Array.fromAsync(START_ORDER, async (name) => {
      await untilRunning(n, name);
      const pid = `$(cat /run/libvirt/qemu/${uuids.get(name)}.pid)`;
      return Number(await sites.desk(n).must(`sed 's/.*) //' /proc/${pid}/stat | cut -d' ' -f20`)) / 100;
    });
    assert.ok(app - db >= DELAY_S && cache > app, `started at ${[db, app, cache]}`);
    await sites.desk(n).shows("virtx operation list --state running -o name | wc -l", /^0/);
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
  const openPage = async (n: number, path: string) => {
    const body = { name: "ann", role: "admin", expires: Date.now() + 86_400_000 };
    const { token } = await sites.hosts.daemon(n).json<{ token: string }>("POST", "/tokens", body);
    const page = await (await browser.person(`https://${sites.desk(n).host.address}:8080`)).newPage();
    await page.goto("/");
    await signIn(page, token);
    await page.goto(path);
    return page;
  };

  await step("the CLI, also across a crash of virtxd", async () => {
    assert.match(
      await killed(`virtx vm start ${ALL} --host virt1`),
      /db: migrated from virt3 to virt1, and started/,
    );
    await (await sites.withoutDaemon(1))[Symbol.asyncDispose]();
    await requireOrder(1);
  });

  await step("apply", async () => {
    await desk.must("virtx export site");
    await stopAll();
    await killed("virtx apply site --yes");
    await requireOrder(1);
    await stopAll();
  });

  await step("the web UI, which moves them off a host in maintenance", async () => {
    await desk.must("virtx host drain virt1 --for upgrade");
    const page = await openPage(1, "/ui/vms");
    await page.getByLabel("Select all").check();
    await page.locator(".chosen").getByRole("button", { name: "Start", exact: true }).click();
    await untilRunning(3, "db");
    await page.close();
    await requireOrder(3);
    await stopAll();
  });

  await step("recover --start", async () => {
    // What virtxd recover leaves; recovery_test.ts covers that part.
    const vms = Array.from(uuids, ([name, uuid]) => ({ uuid, name, host: "lost", ran: true }));
    const plan = { format: 1, host: sites.hosts.uuid(1), isForeign: false, isPrepared: true, hosts: [], vms };
    await desk.host.exec(["tee", "/vms/.virtxd/recovery.json"], { stdin: JSON.stringify(plan) });
    await killed("virtxd recover --start");
    await requireOrder(3);
    assert.match(await desk.must("virtxd recover --start"), /The recovery is complete/);
    await desk.must("virtx host resume virt1");
  });

  await step("autostart", async () => {
    await (await sites.powerCut(3))[Symbol.asyncDispose]();
    await requireOrder(3);
  });

  await step("a failover", async () => {
    for (const [priority, name] of START_ORDER.entries()) {
      await sites.desk(3).must(`virtx ha enable ${name} --accept-no-watchdog --priority ${priority}`);
    }
    await sites.desk(3).must(`virtx vm replicate ${ALL} --to b --every 1d && virtx replica sync ${ALL}`);
    await sites.hosts.host(3).crash();
    await requireOrder(1);
  });

  await step("the promotion of a site in the web UI", async () => {
    await sites.hosts.host(1).crash();
    const page = await openPage(2, "/ui/replication/remotes");
    await page.getByRole("button", { name: "Promote all a", exact: true }).click();
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("If the source does not answer", { exact: true }).selectOption("confirm");
    await dialog.getByLabel("Also start the VMs that were stopped").check();
    await dialog.getByLabel(/^Type /).fill("a");
    await dialog.locator("[type=submit]").click();
    await untilRunning(2, "db");
    await page.close();
    await requireOrder(2);
  });
});
