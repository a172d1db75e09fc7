// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Two hosts start VMs on one disk at nearly the same instant, by virtxd or by virsh. VIRTX_TEST_ROUNDS
 * changes the number of rounds for each kind of disk, and VIRTX_TEST_SEED their course.
 */
import assert from "node:assert/strict";
import { DiskManagement } from "../../lib/model/enums.ts";
import { errorMessage } from "../../lib/model/error.ts";
import type { Disk } from "../../lib/model/vm.ts";
import { delay } from "../../lib/std/delay.ts";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { labDirectory } from "../../scripts/lab/state.ts";
import { until } from "../../scripts/lab/until.ts";
import { print } from "../../scripts/progress.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { FuseStorage } from "../lab/support/fuse_storage.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilHeld, untilJoined } from "../lab/support/leased_lab.ts";
import { Lun } from "../lab/support/lun.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { WriterDisk } from "../lab/support/writer_guest.ts";
import { seededRandom } from "../support/virtual_time.ts";
import { disk } from "../support/vmdef_examples.ts";
import { boot, createByVirsh, definitionOf, end, startWriter } from "./support/contested_disk.ts";
import { IS_LONG, walkLength } from "../support/walk_length.ts";

const ROUNDS = walkLength("VIRTX_TEST_ROUNDS", { short: 6, long: 200 });
const SEED = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);
/** A start is delayed by up to this, which is about as long as virtxd takes before it asks libvirt. */
const SPREAD_MS = 200;
const HOSTS = [1, 2] as const;

/** Two VMs, one on each host, that have the same disk. */
class Rivals {
  private constructor(
    readonly cluster: LabCluster,
    readonly written: WriterDisk,
    readonly vms: readonly string[],
  ) {}

  /** virtxd refuses a second VM on a disk, so that one is a copy that virsh has defined. */
  static async create(cluster: LabCluster, name: string, osdisk: Disk, written: WriterDisk): Promise<Rivals> {
    const vm = await startWriter(cluster, 1, { name, osdisk, written });
    await end(cluster, 1, vm);
    const twin = crypto.randomUUID();
    const rivals = new Rivals(cluster, written, [vm, twin]);
    const xml = (await definitionOf(cluster.host(1), vm)).replaceAll(vm, twin)
      .replace(`<title>${name}<`, `<title>${name}-twin<`);
    await cluster.host(2).exec(["virsh", "define", "/dev/stdin"], { stdin: xml });
    for (const n of HOSTS) {
      for (const each of rivals.vms) {
        await until(`host ${n} to list ${each}`, () => cluster.vm(n, each), 120_000);
      }
    }
    await rivals.forgetOwner();
    await boot(cluster, 2, twin); // virtxd makes its lease
    await end(cluster, 2, twin);
    return rivals;
  }

  /** Removes the records by which the last winner would keep the disk. */
  async forgetOwner(): Promise<void> {
    const remove = () => this.cluster.host(1).run(["rm", "-rf", "/vms/.virtxd/disks"]);
    // A daemon may be writing one just now.
    await until("the records to be removed", async () => (await remove()).code === 0 || undefined, 60_000);
  }

  /** Starts the VM of a host. Returns the reason if that is refused. */
  async start(n: number, by: "virtxd" | "virsh"): Promise<string | undefined> {
    if (by === "virtxd") return await boot(this.cluster, n, this.#vm(n)).then(() => undefined, errorMessage);
    const { code, stderr } = await this.cluster.host(n).run(["virsh", "start", this.#vm(n)]);
    return code === 0 ? undefined : stderr;
  }

  async stop(n: number): Promise<void> {
    await end(this.cluster, n, this.#vm(n));
    await untilHeld(this.cluster.host(n), []);
  }

  async running(): Promise<readonly number[]> {
    const states = await Promise.all(HOSTS.map((n) => this.cluster.host(n).status()));
    return HOSTS.filter((_, at) => states[at]?.guests !== 0);
  }

  #vm(n: number): string {
    return this.vms[n - 1] ?? "";
  }
}

/**
 * In each round both hosts start their VM. In some the last winner is only ended during the round, so that
 * the other host may take the lease at the instant at which it becomes free.
 */
async function race(rivals: Rivals, kind: string): Promise<void> {
  const random = seededRandom(SEED);
  const winnerOfRounds: (number | undefined)[] = [];
  let holder: number | undefined;
  for (let round = 0; round < ROUNDS; round++) {
    const plans = HOSTS.map((n) => ({
      n,
      by: random() < 0.5 ? "virtxd" as const : "virsh" as const,
      afterMs: random() < 0.5 ? 0 : Math.round(random() * SPREAD_MS),
    }));
    const isHandOver = random() < 0.3 && holder !== undefined;
    if (holder !== undefined && !isHandOver) await rivals.stop(holder);
    await rivals.forgetOwner();
    const before = await rivals.written.marker();
    const refusals = await Promise.all(plans.map(async ({ n, by, afterMs }) => {
      await delay(afterMs);
      if (isHandOver && n === holder) await rivals.stop(n);
      return await rivals.start(n, by);
    }));

    const course = `${kind}, seed ${SEED}, round ${round}: ${
      JSON.stringify({ plans, isHandOver, refusals })
    }`;
    const winners = HOSTS.filter((_, at) => refusals[at] === undefined);
    assert.deepEqual(await rivals.running(), winners, course);
    // In a hand-over both can lose: one has the record first, and the other still has the lease then.
    assert.ok(winners.length === 1 || (isHandOver && winners.length === 0), course);
    for (const [at, { n, by }] of plans.entries()) {
      const told = by === "virsh" ? /Failed to acquire lock/ : new RegExp(`host virt${3 - n}`);
      if (!winners.includes(n)) assert.match(refusals[at] ?? "", told, course);
    }
    [holder] = winners;
    if (holder !== undefined) await rivals.written.writtenSince(before);
    assert.equal(await rivals.written.secondWriter(), undefined, course);
    winnerOfRounds.push(holder);
  }
  if (holder !== undefined) await rivals.stop(holder);
  const wins = HOSTS.map((n) => winnerOfRounds.filter((winner) => winner === n).length);
  print(`Of ${ROUNDS} rounds virt1 has won ${wins[0]}, and virt2 ${wins[1]}\n`);
  assert.ok(ROUNDS < 50 || !wins.includes(0), "one host always won, so there was no race");
}

/** Shows that the leases have kept the guests apart, and that the check notices if nothing does. */
async function withoutLeases({ cluster, vms, written }: Rivals): Promise<void> {
  for (const [at, vm] of vms.entries()) {
    const host = cluster.host(at + 1);
    const xml = (await definitionOf(host, vm)).replace(/<lease>.*?<\/lease>/gs, "");
    assert.equal(await createByVirsh(host, xml), undefined);
  }
  await until("the guests to notice each other", () => written.secondWriter(), 120_000);
  for (const [at, vm] of vms.entries()) await cluster.host(at + 1).exec(["virsh", "destroy", vm]);
}

/** Gives both hosts a disk of one kind, and returns it with the file of the machine that has its blocks. */
type Provider = (cluster: LabCluster, held: AsyncDisposableStack) => Promise<readonly [Disk, string]>;

const KINDS: Readonly<Record<string, Provider>> = {
  file: ({ lab }) =>
    Promise.resolve([
      disk("/vms/ds/data.raw", { man: DiskManagement.managed }),
      `${labDirectory(lab.name)}/vms/ds/data.raw`,
    ]),
  async lun(cluster, held) {
    const lun = held.use(await Lun.create(8, "naa.600140500000000000000000000000d4"));
    for (const n of HOSTS) await lun.map(cluster.host(n), "/dev/mapper/data");
    return [disk("/dev/mapper/data"), lun.device.backing];
  },
  async iscsi(cluster) {
    const target = await IscsiTarget.start(cluster.host(1), { luns: [{ number: 1, mib: 8 }] });
    const cli = await CliHost.set(cluster);
    await cli.must(
      `virtx storage allow iscsi://${target.portal}; virtx storage allow ${target.worldWideName(1)}`,
    );
    return [disk(target.url(1)), target.file(1)];
  },
};

for (const [kind, provide] of Object.entries(KINDS)) {
  Deno.test(`${kind}: of two hosts that start VMs on one disk together, one does, and only it writes`, async (t) => {
    await using held = new AsyncDisposableStack();
    await using lab = await TestLab.up({ hosts: 2, sanlock: true });
    await using mounts = new AsyncDisposableStack();
    // Locks on files stay within each of these mounts, so QEMU's own lock does not help the leases.
    for (const n of kind === "file" ? HOSTS : []) mounts.use(await FuseStorage.mount(lab.host(n)));
    await using cluster = await LabCluster.start(lab, { args: ["--block-devices", "/dev/mapper/*"] });
    const [osdisk, file] = await provide(cluster, held);
    await untilJoined(cluster);
    const rivals = await Rivals.create(cluster, kind, osdisk, await WriterDisk.install(file));
    await t.step(`${ROUNDS} rounds`, () => race(rivals, kind));
    if (!IS_LONG && kind !== "file") return;
    await t.step("without leases both run, and the check sees two writers", () => withoutLeases(rivals));
  });
}
