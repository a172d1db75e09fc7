// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks that each copy of a VM is its disk at the instant that the copy states. */
import type { Backup, OffsiteBackup } from "../../../lib/model/api.gen.ts";
import { errorMessage } from "../../../lib/model/error.ts";
import { imagesOf } from "../../lab/support/two_sites.ts";
import { lastWriteOf, readSlots, type Write } from "./clock_guest.ts";
import type { Journal } from "./journal.ts";
import type { Observation } from "./observation.ts";
import type { SiteName } from "./receivers.ts";
import { HOST_OF, RESTIC_PASSWORD, type Scene } from "./scene.ts";

/** How far the content of a copy may be from the time that it states. */
const TOLERANCE_MS = 30_000;
/** A fold or a merge may replace the files of a copy while it is read. */
const READ_ATTEMPTS = 3;

interface Copy {
  readonly kind: "backup" | "vault backup" | "off-site backup" | "replica point" | "disk";
  readonly vm: string;
  readonly name: string;
  readonly taken: number;
  readonly site: SiteName;
  /** For QEMU's tools. */
  readonly image: string;
}

/** All writes of a guest that any copy has shown. */
export class WriteHistory {
  readonly #times = new Map<number, number>();

  /** @throws if another copy has one of these writes with another time */
  add(slots: readonly Write[]): void {
    for (const { number, time } of slots.filter(({ number }) => number > 0)) {
      if (this.#times.getOrInsert(number, time) !== time) {
        throw new Error(`its write ${number} is not the guest's`);
      }
    }
  }

  /** Says why a copy that ends with this write is not of the time `taken`, if it is not. */
  mismatch(last: Write, taken: number): string | undefined {
    const seconds = (time: number): number => Math.round(Math.abs(time - taken) / 1_000);
    if (last.number > 0 && last.time > taken + TOLERANCE_MS) {
      return `it has a write from ${seconds(last.time)} s after its time`;
    }
    // A write is complete when the one after it begins.
    const completed = this.#times.get(last.number + 2) ?? Infinity;
    if (completed < taken - TOLERANCE_MS) {
      return `it lacks a write from ${seconds(completed)} s before its time`;
    }
    return undefined;
  }
}

export class Copies {
  /** The last write of each copy that has been read, by its title. */
  readonly #read = new Map<string, { readonly copy: Copy; readonly last: Write }>();
  readonly #histories = new Map<string, WriteHistory>();

  constructor(private readonly scene: Scene, private readonly journal: Journal) {}

  /** Reads the copies that are new. */
  async check({ backups, vaultBackups }: Observation): Promise<void> {
    await this.#readAll(this.#copiesOf("a", backups), () => this.#backups("a"), "new");
    await this.#readAll(this.#copiesOf("b", vaultBackups), () => this.#backups("b"), "new");
    await this.#readAll(await this.#points(), () => this.#points(), "new");
  }

  /**
   * Reads all copies that are left, since folds and merges have rewritten them, and those of the target.
   * @param disks the path of each VM's disk. The guests are off, and their replicas are up to date
   * @param stopped when the guests were about to be stopped
   */
  async checkAtEnd(disks: ReadonlyMap<string, string>, stopped: number): Promise<void> {
    for (const list of [() => this.#backups("a"), () => this.#backups("b"), () => this.#points()]) {
      await this.#readAll(await list(), list, "all");
    }
    const points = await this.#points();
    for (const [vm, image] of disks) {
      const last = await this.#readOne({ kind: "disk", vm, name: "file", taken: stopped, site: "a", image });
      const point = points.findLast((point) => point.vm === vm);
      const replicated = point && this.#read.get(titleOf(point))?.last.number;
      if (last.time < stopped - 2 * TOLERANCE_MS) {
        this.journal.violation(`the guest of ${vm} has not written since ${this.journal.timeOf(last.time)}`);
      }
      if (replicated !== last.number) {
        this.journal.violation(
          `the replica of ${vm} ends with write ${replicated}, its disk with ${last.number}`,
        );
      }
    }
    await this.#readOffsite();
    for (const [title, { copy, last }] of this.#read) {
      const mismatch = this.#historyOf(copy.vm).mismatch(last, copy.taken);
      if (mismatch !== undefined) this.journal.violation(`${title} is wrong: ${mismatch}`);
      this.journal.count(`${copy.kind} read`);
    }
  }

  async #readAll(
    copies: readonly Copy[],
    relist: () => Promise<Copy[]>,
    which: "new" | "all",
  ): Promise<void> {
    for (const listed of copies) {
      const title = titleOf(listed);
      const known = this.#read.get(title);
      if (known !== undefined && which === "new") continue;
      let copy: Copy | undefined = listed;
      for (let attempt = 1; copy !== undefined; attempt++) {
        try {
          const last = await this.#readOne(copy);
          if (known && known.last.number !== last.number) throw new Error("it has changed");
          this.#read.set(title, { copy, last });
          break;
        } catch (error) {
          if (attempt === READ_ATTEMPTS) {
            this.journal.violation(`${title} is wrong: ${errorMessage(error)}`, title);
            break;
          }
          copy = (await relist()).find((copy) => titleOf(copy) === title);
        }
      }
    }
  }

  async #readOne({ vm, site, image }: Copy): Promise<Write> {
    const slots = await readSlots(this.scene.host(HOST_OF[site]), image);
    const last = lastWriteOf(slots);
    this.#historyOf(vm).add(slots);
    return last;
  }

  /** Restores each snapshot with restic alone, as the manual describes it. */
  async #readOffsite(): Promise<void> {
    const { scene } = this;
    for (const backup of await scene.list<OffsiteBackup>("a", "/backup-targets/far/backups")) {
      const { vmname: vm, name, taken, snapshot } = backup;
      const found = await scene.run(
        "b",
        `rm -rf /var/tmp/rescue
        RESTIC_PASSWORD=${RESTIC_PASSWORD} restic -q -r ${scene.restic.url} restore ${snapshot} --target /var/tmp/rescue
        find /var/tmp/rescue -path '*/${name}/disk0.qcow2'`,
      );
      const copies: Copy[] = [{ kind: "off-site backup", vm, name, taken, site: "b", image: found.trim() }];
      await this.#readAll(copies, () => Promise.resolve(copies), "all");
    }
  }

  async #backups(site: SiteName): Promise<Copy[]> {
    return this.#copiesOf(site, await this.scene.list<Backup>(site, "/backups"));
  }

  #copiesOf(site: SiteName, backups: readonly Backup[]): Copy[] {
    return backups.flatMap(({ vm: uuid, name, pool, taken, flaw, doubt }): Copy[] => {
      const vm = this.scene.nameOf(uuid);
      const image = `${pool === "/vms" ? "/vms/ds" : pool}/.virtxd/backups/${uuid}/${name}/disk0.qcow2`;
      const copy: Copy = { kind: site === "a" ? "backup" : "vault backup", vm, name, taken, site, image };
      if (flaw || doubt) this.journal.violation(`${titleOf(copy)} is listed as bad: ${flaw || doubt}`);
      return this.scene.names.includes(vm) ? [copy] : [];
    });
  }

  async #points(): Promise<Copy[]> {
    const copies: Copy[] = [];
    for (const vm of this.scene.names) {
      const uuid = this.scene.uuid(vm);
      for (const point of await this.scene.sites.points(HOST_OF.b, { uuid })) {
        const image = imagesOf({ uuid }, point)[0]?.slice(1, -1) ?? ""; // without the shell's quotes
        copies.push({ kind: "replica point", vm, name: point.id, taken: point.taken, site: "b", image });
      }
    }
    return copies;
  }

  #historyOf(vm: string): WriteHistory {
    return this.#histories.getOrInsertComputed(vm, () => new WriteHistory());
  }
}

function titleOf({ kind, name, vm }: Copy): string {
  return `${kind} ${name} of ${vm}`;
}
