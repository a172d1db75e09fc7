// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import { delay } from "../../lib/std/delay.ts";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { heldLeases, untilHeld, untilJoined } from "../lab/support/leased_lab.ts";
import { Traveller } from "../lab/support/migration_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { HALTABLE, haltAt } from "../lab/support/victim.ts";
import { WriterDisk } from "../lab/support/writer_guest.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { IS_LONG } from "../support/walk_length.ts";
import { throttle } from "./support/throttle.ts";

const PATIENCE_MS = 180_000;
const SILENCE_S = IS_LONG ? 300 : 45;
const RESTARTS = IS_LONG ? 3 : 1;
/** The short form has the points of a migration at which the guest changes its host. */
const POINTS = IS_LONG
  ? ["recorded", "begun", "ended", "resumed", "handed", "settled"]
  : ["ended", "resumed", "handed"];
const CHAP = { user: "vms", password: "correct-horse-12" };

/** Two hosts, and a target whose LUN has a guest that writes all the time. */
async function scene(held: AsyncDisposableStack, sanlock = false) {
  const lab = held.use(await TestLab.up({ hosts: 2, sanlock }));
  const target = await IscsiTarget.start(lab.host(1), { luns: [{ number: 1, mib: 8 }], chap: CHAP });
  const written = await WriterDisk.install(target.file(1));
  const cluster = held.use(await LabCluster.start(lab, HALTABLE));
  const cli = await CliHost.set(cluster);
  if (sanlock) await untilJoined(cluster);
  await cli.must(`virtx storage allow 'iscsi://${target.portal}/*/*'`);
  await cli.must(`printf %s ${CHAP.password} | virtx secret set san --portal ${target.portal} --user vms`);
  const body = { vmdef: { ...SMALL_VMDEF, name: "db", osdisk: disk(target.url(1)) }, host: cluster.uuid(1) };
  const create = () => cluster.daemon(1).json<string>("POST", "/vms", body);
  /** Waits until the guest that started first writes again, and makes sure that no other one has written. */
  const goesOn = async () => {
    const { sequence } = await written.marker();
    await until(
      "the guest to write",
      async () => (await written.marker()).sequence > sequence + 3 || undefined,
      PATIENCE_MS,
    );
    assert.deepEqual([(await written.marker()).starts, await written.secondWriter()], [1, undefined]);
  };
  return { target, cluster, cli, create, goesOn };
}

Deno.test("a guest waits for a target that is away, and then goes on", async (t) => {
  await using held = new AsyncDisposableStack();
  const { target, cluster, cli, create, goesOn } = await scene(held);
  const traveller = new Traveller(cluster, await create());
  await traveller.start();
  await goesOn();
  const qemu = (await cli.must("pgrep qemu-system")).trim();
  const waitThrottled = async (ms: number): Promise<void> => {
    await using _throttled = await throttle(cli, qemu);
    await delay(ms);
  };
  const other = await Traveller.idle(cluster, "other");
  const step = dependentSteps(t);

  await step("it is restarted", async () => {
    for (let round = 0; round < RESTARTS; round++) {
      await target.restart();
      await goesOn();
    }
  });

  await step("it is gone for 10 s", async () => {
    await target.kill();
    await waitThrottled(10_000);
    await target.restart();
    await goesOn();
  });

  await step(`it drops all packets for ${SILENCE_S} s, and other VMs are served meanwhile`, async () => {
    {
      await using _hole = await target.blackhole();
      await using _throttled = await throttle(cli, qemu);
      const away = delay(1_000 * SILENCE_S);
      await delay(30_000);
      await other.start();
      await other.powerOff();
      assert.match(await cli.must("virtx storage list"), /:disks\/1 +does not answer/);
      await away;
    }
    await goesOn();
    await cluster.daemon(1).until(traveller.vm, Runstate.running);
  });

  await step("a guest that waits can be killed", async () => {
    await using _hole = await target.blackhole();
    await waitThrottled(10_000);
    await traveller.powerOff();
    assert.deepEqual(await traveller.guests(), []);
  });
});

/** storage_kill_test.ts has the other changes. */
async function killedMigrations(t: Deno.TestContext, sanlock: boolean): Promise<void> {
  await using held = new AsyncDisposableStack();
  const { target, cluster, cli, create, goesOn } = await scene(held, sanlock);
  const step = dependentSteps(t);
  const killAt = async (n: number, point: string, act: () => Promise<unknown>) => {
    await haltAt(cluster.host(n), point);
    const asked = act().catch(() => {}); // its host is killed
    await cluster.daemon(n).says("halted at a fault point");
    await cluster.killDaemon(n);
    await asked;
    await haltAt(cluster.host(n), "");
    await cluster.startDaemon(n, HALTABLE);
    await cluster.settled();
  };

  const traveller = new Traveller(cluster, await create());
  await traveller.start();
  await goesOn();
  const leases = sanlock ? await heldLeases(cluster.host(1)) : [];
  assert.equal(leases.length, sanlock ? 2 : 0);

  for (const point of POINTS) {
    await step(`after "${point}" of a migration one guest writes, under the name of its host`, async () => {
      const from = await traveller.whereabouts();
      if (!sanlock) await cli.must(`virtx storage assign ${target.worldWideName(1)} virt${3 - from}`);
      await until("the target to accept the VM", async () => {
        return (await cli.sh(`virtx vm migrate db --host virt${3 - from} --dry-run`)).code === 0 || undefined;
      }, PATIENCE_MS);
      await killAt(from, `migrate.${point}`, () => traveller.begin(3 - from, {}, from));
      const at = await traveller.whereabouts();
      await traveller.restsOn(at);
      await goesOn();
      assert.deepEqual(await target.initiators(), [`iqn.2008-11.org.linux-kvm:host-${cluster.uuid(at)}`]);
      for (const n of sanlock ? cluster.numbers : []) {
        await untilHeld(cluster.host(n), n === at ? leases : []);
      }
    });
  }
}

Deno.test("without leases, an iSCSI disk survives kill -9 of virtxd at each step of a migration", {
  ignore: !IS_LONG,
}, (t) => killedMigrations(t, false));
Deno.test("under leases, an iSCSI disk survives kill -9 of virtxd at each step of a migration", (t) =>
  killedMigrations(t, true));
