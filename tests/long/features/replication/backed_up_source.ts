// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Backup } from "../../../../lib/model/api.gen.ts";
import { awaitedLater } from "../../../../lib/std/background.ts";
import { until } from "../../../../scripts/lab/until.ts";
import type { CliHost } from "../../../lab/support/cli_host.ts";
import { NumberingGuest } from "../../../lab/support/numbering_guest.ts";
import { imagesOf, type TwoSites } from "../../../lab/support/two_sites.ts";

export const DISK = "/vms/ds/db.qcow2";
/** The guest fills this many clusters of 64 KiB in 9 s. At 1 MiB/s, their backup takes 20 s. */
const LONG_BACKUP_WRITES = 320;
/** What a full backup copies, since it skips the zeros in the guest's own clusters. */
const DATA_MIB = 135;

/** A backup whose instant has passed. */
export interface SlowBackup {
  /** The guest's acknowledged writes just before and just after that instant. */
  readonly earliest: number;
  readonly latest: number;
  /** What the job has printed. */
  readonly ended: Promise<string>;
}

/** A writing guest "db" that is replicated to virt2 every 10 s, and its throttled backup job "slow". */
export class BackedUpSource {
  #backedUpAt = 0;

  private constructor(readonly sites: TwoSites, readonly vm: NumberingGuest) {}

  static async start(sites: TwoSites): Promise<BackedUpSource> {
    const desk = sites.desk(1);
    const vm = await NumberingGuest.create(desk, "db", { disk: DISK, sizeMiB: 8_192 });
    await desk.must(`qemu-io -c 'write -q -P 7 6G ${DATA_MIB}M' ${DISK}`);
    await vm.start();
    await desk.must("virtx vm replicate db --to b --every 10s");
    await sites.until(1, "db", ({ synced }) => synced > 0);
    return new BackedUpSource(sites, vm);
  }

  async setJob({ flags = "", bandwidthMiB = 1, pool = "/vms" } = {}): Promise<void> {
    const settings = `--schedule '0 0 29 2 *' --bandwidth ${bandwidthMiB}MiB --pool ${pool} --keep-last 50`;
    await this.desk.must(`virtx backup job set slow --vm db ${settings} ${flags}`);
  }

  get desk(): CliHost {
    return this.vm.desk;
  }

  /** How often a cycle has had to read the whole disk, since the daemon's start. */
  get comparisons(): number {
    const { output } = this.sites.hosts.daemon(Number(this.desk.host.name.slice(4))).process;
    return output.split("a disk has to be compared").length - 1;
  }

  async backups(): Promise<readonly Backup[]> {
    const { items } = await this.sites.hosts.daemon(1).json<{ items: Backup[] }>("GET", "/backups");
    return items.toSorted((a, b) => a.taken - b.taken);
  }

  async directoryOfLatest(): Promise<string> {
    return `/vms/ds/.virtxd/backups/${this.vm.uuid}/${(await this.backups()).at(-1)?.name}`;
  }

  async writesEnough(writes = LONG_BACKUP_WRITES): Promise<void> {
    const enough = this.#backedUpAt + writes;
    await until(
      "the guest to write enough",
      async () => await this.vm.acknowledged() > enough || undefined,
      180_000,
    );
  }

  /** Runs the job, and returns once it has its snapshot. */
  async beginSlowBackup(): Promise<SlowBackup> {
    await this.writesEnough();
    const earliest = await this.vm.acknowledged();
    const job = this.desk.sh("virtx backup job run slow --wait", 600_000);
    const ended = awaitedLater(job.then(({ stdout, stderr }) => stdout + stderr, String));
    await this.desk.shows(
      `virsh dumpxml --inactive ${this.vm.uuid} | grep -q '"name":"backup-' && echo begun`,
      /begun/,
    );
    return { earliest, latest: await this.vm.acknowledged(), ended };
  }

  /** Requires that it has succeeded, as the disk of its instant. Returns why it is full, if it is. */
  async requireBackup({ earliest, latest, ended }: SlowBackup): Promise<string> {
    const printed = await ended;
    await this.vm.checkImage(this.desk, `${await this.directoryOfLatest()}/disk0.qcow2`, earliest, latest)
      .catch((error) => assert.fail(`${error.message}\n${printed}`));
    this.#backedUpAt = latest;
    return (await this.backups()).at(-1)?.disks[0]?.why ?? "?";
  }

  /** Makes and checks a backup without a limit. Returns why it is full, if it is. */
  async quickBackup(): Promise<string> {
    const earliest = await this.vm.writesMore();
    const printed = await this.desk.must("virtx vm backup db --pool /vms");
    return await this.requireBackup({
      earliest,
      latest: await this.vm.acknowledged(),
      ended: Promise.resolve(printed),
    });
  }

  async nextCycle({ isDuringBackup }: { readonly isDuringBackup: boolean }): Promise<void> {
    const since = Date.now();
    await this.sites.until(2, "db", ({ synced }) => synced > since);
    if (isDuringBackup) {
      assert.match(await this.desk.must(this.whileMarked), /begun/, "it has waited for the backup");
    }
  }

  /** A shell line that prints "begun" while the VM's definition has the mark of a backup. */
  get whileMarked(): string {
    return `virsh dumpxml --inactive ${this.vm.uuid} | grep -q stages && echo begun || true`;
  }

  /** Requires that a scheduled cycle brings the replica to a later instant of the disk. */
  async requireCycle({ isDuringBackup = false }: { readonly isDuringBackup?: boolean } = {}): Promise<void> {
    const { sites, vm } = this;
    const earliest = await vm.acknowledged();
    await this.nextCycle({ isDuringBackup });
    for (;;) {
      const point = (await sites.points(2, vm)).at(-1) ?? assert.fail();
      try {
        return await vm.checkImage(
          sites.desk(2),
          imagesOf(vm, point)[0] ?? "",
          earliest,
          await vm.acknowledged(),
        );
      } catch (error) {
        // A merge may have replaced its files.
        if (JSON.stringify((await sites.points(2, vm)).at(-1)) === JSON.stringify(point)) throw error;
      }
    }
  }

  async hasSnapshot(): Promise<boolean> {
    return /<source.*layer-/.test(await this.desk.must(`virsh dumpxml ${this.vm.uuid}`));
  }

  /** Waits until nothing is left of a temporary snapshot or an unfinished backup. */
  async requireMerged(): Promise<void> {
    const marks =
      `virsh dumpxml --inactive ${this.vm.uuid} | grep -E '<source.*layer-|temporary=|unfinished=|stages'`;
    await this.desk.shows(`{ ls /vms/ds | grep layer-; ${marks}; } | wc -l`, /^0/);
  }

  /** Requires that the guest has lost no write, and that the next backup and cycle are right. */
  async requireAllWell({ isTracked = true }: { readonly isTracked?: boolean } = {}): Promise<void> {
    await this.requireMerged();
    await this.vm.check();
    const why = await this.quickBackup();
    if (isTracked) assert.equal(why, "");
    await this.requireCycle();
  }
}
