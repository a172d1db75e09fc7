// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice, DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { IMAGE_FIELD } from "../../model/storage/image.ts";
import { isBelow } from "../../model/paths.ts";
import { stemOf } from "../../model/definition/identity.ts";
import { matchDevices } from "../../model/definition/readings.ts";
import { withKeptSettings } from "../../model/definition/settings.ts";
import { STACK_FIELD } from "../../model/stack.ts";
import { allDisks, type Disk, type Net, ownsStorage, type Vmdef } from "../../model/vm.ts";
import { withOwnIdentity } from "../../model/definition/second_vm.ts";
import { completeDisk, type DiskDraft } from "./disks.ts";

/** The flags that decide which devices a file means. */
interface MatchFlags {
  readonly name?: string | undefined;
  readonly removeDisk?: readonly string[] | undefined;
  readonly removeNet?: readonly string[] | undefined;
}

/**
 * Resolves a definition file against the VM that it updates. What the file leaves open (disk paths, MAC
 * addresses, `genid: auto`) keeps the value that it got at creation, so the same file changes nothing.
 */
export class ExistingVm {
  /** Where the VM stays different from the file. */
  readonly notes = new Set<string>();
  /** Whether the file gives the current path of every disk that stays, as an export does. */
  namesItsDisks = true;
  readonly #old: Vmdef;
  readonly #flags: MatchFlags;

  constructor(old: Vmdef, flags: MatchFlags) {
    this.#old = old;
    this.#flags = flags;
  }

  /**
   * Completes the entries that stand for disks of the VM.
   * @param fileName the VM name in the file
   */
  disks(drafts: readonly DiskDraft[], fileName: string | undefined): readonly DiskDraft[] {
    const old = allDisks(this.#old);
    const found = new Map(drafts.map((draft) => [draft, old.find(({ path }) => path === draft.given.path)]));
    const unclaimed = () =>
      old.filter((disk) =>
        ownsStorage(disk) && ![...found.values()].includes(disk) &&
        !this.#flags.removeDisk?.includes(disk.path) &&
        drafts.every(({ given }) => given.source !== disk.path)
      );
    // A copy of a current disk is a request of its own: a move, or a restore.
    const open = () =>
      drafts.filter((draft) =>
        !found.get(draft) && wouldCreate(draft) && old.every(({ path }) => path !== draft.given.source)
      );
    // A move to another pool and a restore change the path, but keep the file's name.
    for (const draft of open()) {
      const { path, serial } = draft.given;
      const [same, another] = unclaimed().filter((disk) =>
        path === undefined ? serial && disk.serial === serial : stemOf(disk.path) === stemOf(path)
      );
      if (another === undefined) found.set(draft, same);
    }
    const unnamed = () => open().filter(({ given }) => given.path === undefined || this.#isCopyOf(fileName));
    const [first] = drafts;
    if (first && unnamed()[0] === first && unclaimed()[0] === old[0]) found.set(first, old[0]);
    // Sizes tell which entry was inserted or deleted. Once a size has changed too, only the order is left.
    const [wanted, left] = [unnamed(), unclaimed()];
    const bySize = matchDevices<Partial<Disk>>(left, wanted.map(({ given }) => given), [
      (a, b) => a.size === b.size,
    ]);
    const isClear = bySize.filter((at) => at >= 0).length === Math.min(wanted.length, left.length);
    for (const [at, draft] of wanted.entries()) found.set(draft, left[isClear ? bySize[at] ?? -1 : at]);
    return drafts.map((draft) => this.#resolved(draft, found.get(draft)));
  }

  #resolved(draft: DiskDraft, disk: Disk | undefined): DiskDraft {
    if (disk === undefined) return draft;
    // These only say where the first content came from.
    const { image: _image, source: _source, linked: _linked, backup: _backup, ...given } = draft.given;
    const { path } = disk, place = given.path ?? draft.pool ?? path;
    if (given.path !== path) this.namesItsDisks = false;
    if (place !== path && !isBelow(path, place)) {
      this.notes.add(`The disk stays at ${path}, not ${place}; virtx vm move-disk moves it.`);
    }
    const man = given.man ?? disk.man;
    const prov = given.prov || (man === DiskManagement.managed ? disk.prov : DiskProvisioning.none);
    return { ...draft, given: { ...given, path, man, prov, size: given.size || disk.size } };
  }

  /** Completes everything but the disks, in the form in which the host reports it. */
  complete(file: Vmdef, fileName: string | undefined): Vmdef {
    const old = this.#old;
    const def = withKeptSettings(this.#isCopyOf(fileName) ? this.#asCopy(file) : file);
    const custom = [...def.custom];
    for (const [at, field] of old.custom.entries()) {
      const isOrigin = field.name === IMAGE_FIELD || field.name === STACK_FIELD;
      if (isOrigin && custom.every(({ name }) => name !== field.name)) custom.splice(at, 0, field);
    }
    return {
      ...def,
      nets: this.#nets(def),
      genid: def.genid === "auto" ? old.genid || "auto" : def.genid,
      custom,
      // A description that repeats the name is stored as none.
      ...def.description === def.name && { description: undefined },
    };
  }

  /** Whether --name applies another VM's file to this one, as it does in `vm create`. */
  #isCopyOf(fileName: string | undefined): boolean {
    return this.#flags.name === this.#old.name && fileName !== undefined && fileName !== this.#old.name;
  }

  #asCopy(file: Vmdef): Vmdef {
    this.notes.add(`The file describes another VM, so ${file.name} keeps its own MAC and IP addresses.`);
    return withOwnIdentity(file, file.name, this.#old.cloud_init);
  }

  #nets({ nets, vlanid }: Vmdef): readonly Net[] {
    const gone = this.#old.nets.length > nets.length ? this.#flags.removeNet ?? [] : [];
    const old = this.#old.nets.filter(({ mac }) => gone.every((one) => one.toLowerCase() !== mac));
    const isOnSameNetwork = (before: Net, after: Net) =>
      after.mac === "" && before.name === after.name && before.nettype === after.nettype;
    const isTwin = (before: Net, after: Net) =>
      isOnSameNetwork(before, after) && before.model === after.model &&
      (before.vlan ?? vlanid) === (after.vlan ?? vlanid);
    const found = matchDevices(old, nets, [
      (before, after) => before.mac === after.mac,
      (before, after, at, index) => old.length === nets.length && at === index && isTwin(before, after),
      isTwin,
      isOnSameNetwork,
      (_before, after, at, index) => after.mac === "" && at === index,
    ]);
    return nets.map((net, at) => ({ ...net, mac: old[found[at] ?? -1]?.mac ?? net.mac }));
  }
}

function wouldCreate({ given }: DiskDraft): boolean {
  const { size, prov, device } = completeDisk({ path: "", size: given.image ? 1 : 0, ...given });
  return size > 0 && prov !== DiskProvisioning.none && device === DiskDevice.disk;
}
