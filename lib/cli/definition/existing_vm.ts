// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { IMAGE_FIELD } from "../../model/storage/image.ts";
import { isBelow } from "../../model/paths.ts";
import { impliedGenid } from "../../model/definition/generation_id.ts";
import { type Identity, wasAdded } from "../../model/definition/identity.ts";
import { matchDevices, readingOf } from "../../model/definition/readings.ts";
import { NET_KEYS, netEvidence } from "../../model/definition/same_devices.ts";
import { withKeptSettings } from "../../model/definition/settings.ts";
import { STACK_FIELD } from "../../model/stack.ts";
import { allDisks, type Disk, type FormerPath, type Net, ownsStorage, type Vmdef } from "../../model/vm.ts";
import { withOwnIdentity } from "../../model/definition/second_vm.ts";
import { given as givenOf } from "../../std/given.ts";
import { keysOfNet } from "./device_names.ts";
import type { DiskDraft } from "./disks.ts";
import { existingDisks } from "./existing_disks.ts";
import type { Field } from "./field.ts";
import { withUnrecordedPaths } from "../../model/definition/former_paths.ts";

/** What only counts when a VM or a disk is created: its image, the place of its disk, and its host. */
export type IgnoredChoice = "image" | "place" | "host";

/** The flags that decide which devices a file means. */
interface MatchFlags {
  readonly name?: string | undefined;
  readonly os?: string | undefined;
  readonly removeDisk?: readonly string[] | undefined;
  readonly removeNet?: readonly string[] | undefined;
  /** The file is the VM's whole definition, which the user has changed in an editor. */
  readonly isEdit?: boolean;
}

/**
 * Resolves a definition file against the VM that it updates. What the file leaves open (disk paths, MAC
 * addresses, `genid: auto`) keeps the value that it got at creation, so the same file changes nothing.
 */
export class ExistingVm {
  /** Where the VM stays different from the file. */
  readonly notes = new Map<string, IgnoredChoice | undefined>();
  readonly #old: Vmdef;
  readonly #flags: MatchFlags;
  readonly #formerPaths: readonly FormerPath[];

  /** @param formerPaths as the VM's host has recorded them. Disks that 0.5.0 has moved have none */
  constructor(old: Vmdef, flags: MatchFlags, formerPaths?: readonly FormerPath[]) {
    this.#formerPaths = formerPaths ?? withUnrecordedPaths(old);
    this.#old = old;
    this.#flags = flags;
  }

  /**
   * Completes the entries that stand for disks of the VM.
   * @param fileName the VM name in the file
   */
  disks(drafts: readonly DiskDraft[], fileName: string | undefined): readonly DiskDraft[] {
    const found = existingDisks(allDisks(this.#old), drafts, {
      removed: this.#flags.removeDisk ?? [],
      isCopy: this.#isCopyOf(fileName),
      isEdit: this.#flags.isEdit ?? false,
      formerPaths: this.#formerPaths,
    });
    return drafts.map((draft) => this.#resolved(draft, found.get(draft)));
  }

  #resolved(draft: DiskDraft, disk: Disk | undefined): DiskDraft {
    const isFormer = this.#formerPaths.some(({ path }) => path === draft.given.path);
    if (disk === undefined || this.#flags.isEdit && draft.given.path !== undefined) {
      // The former file itself is meant. With a size, the host would take it for the disk that was there.
      const isAttached = isFormer && draft.given.man === DiskManagement.unmanaged && disk === undefined;
      return isAttached ? { ...draft, given: { ...draft.given, size: 0 } } : draft;
    }
    // These only say where the first content came from.
    const { image, source: _source, linked: _linked, backup: _backup, ...given } = draft.given;
    if (image !== undefined) this.#noteImage(disk, image);
    const { path } = disk, place = given.path ?? draft.pool ?? path;
    if (isFormer && place !== path && !ownsStorage(disk)) {
      this.notes.set(
        `The disk stays at ${path}. Its former file ${place} has older data, and is not attached.`,
        "place",
      );
    } else if (place !== path && !isBelow(path, place)) {
      this.notes.set(`The disk stays at ${path}, not ${place}; virtx vm move-disk moves it.`, "place");
    }
    const man = given.man ?? disk.man;
    const prov = given.prov || (man === DiskManagement.managed ? disk.prov : DiskProvisioning.none);
    const kept = {
      ...this.#unlessMentioned({ label: disk.label }),
      ...given.path === undefined && { device: disk.device },
    };
    // The host cannot measure another tool's overlay on the former file, and would refuse a size.
    const size = isFormer && disk.size === 0 ? 0 : given.size || disk.size;
    return {
      ...draft,
      given: { ...kept, ...given, path, man, prov, size },
    };
  }

  /**
   * Completes everything but the disks, in the form in which the host reports it.
   * @param netFields where the file has its NICs
   */
  complete(file: Vmdef, fileName: string | undefined, netFields: readonly Field[]): Vmdef {
    const old = this.#old;
    const def = withKeptSettings(this.#isCopyOf(fileName) ? this.#asCopy(file) : file);
    const nets = this.#nets(def.nets, file.nets, netFields);
    if (this.#flags.isEdit) return { ...file, nets };
    const custom = [...def.custom];
    for (const [at, field] of old.custom.entries()) {
      const isOrigin = field.name === IMAGE_FIELD || field.name === STACK_FIELD;
      if (isOrigin && custom.every(({ name }) => name !== field.name)) custom.splice(at, 0, field);
    }
    return {
      ...def,
      nets,
      genid: def.genid === "auto" ? old.genid || "auto" : def.genid,
      custom,
      // A description that repeats the name is stored as none.
      ...def.description === def.name && { description: undefined },
    };
  }

  /** The generation ID if the file has none. */
  impliedGenid(fileOs: unknown): string {
    return this.#unlessMentioned({ genid: impliedGenid(this.#flags.os ?? fileOs, this.#old) }).genid ?? "";
  }

  /**
   * Settings of the VM or of a device that stay if the file does not mention them, such as those that
   * `vm modernize` adds. An editor has shown them, so there the user has deleted them.
   */
  #unlessMentioned<Settings extends object>(settings: Settings): Partial<Settings> {
    return this.#flags.isEdit ? {} : givenOf(settings) as Partial<Settings>;
  }

  /** Whether --name applies another VM's file to this one, as it does in `vm create`. */
  #isCopyOf(fileName: string | undefined): boolean {
    return this.#flags.name === this.#old.name && fileName !== undefined && fileName !== this.#old.name;
  }

  #asCopy(file: Vmdef): Vmdef {
    this.notes.set(
      `The file describes another VM, so ${file.name} keeps its own MAC and IP addresses.`,
      undefined,
    );
    return withOwnIdentity(file, file.name, this.#old.cloud_init);
  }

  /** @param written the NICs with the IDs and the empty names that the file has */
  #nets(nets: readonly Net[], written: readonly Net[], fields: readonly Field[]): readonly Net[] {
    const gone = this.#old.nets.length > nets.length ? this.#flags.removeNet ?? [] : [];
    const old = this.#old.nets.filter((net) => !keysOfNet(net).some((key) => gone.includes(key)));
    const entries = nets.map((net, at): Net => ({ ...net, id: written[at]?.id }));
    const keyed = matchDevices(old, entries, NET_KEYS);
    // An address that the VM lacks is a new NIC, or replaces the one in its place.
    const isReplacing = (at: number): boolean =>
      old.length === nets.length && keyed[at] === -1 && nets[at]?.mac !== "";
    const reading = readingOf(
      old.filter((_, at) => !keyed.includes(at) && !isReplacing(at)),
      entries.filter(({ mac }, at) => keyed[at] === -1 && mac === ""),
      netEvidence(old, entries),
    );
    if ("doubt" in reading) {
      const keys = reading.doubt.devices.map(({ mac, name, label }) =>
        `"mac: ${mac}" (${label ?? `on ${name}`})`
      );
      for (const entry of reading.doubt.entries) {
        fields[entries.indexOf(entry)]?.refuse(
          `is ambiguous: add ${keys.join(" or ")} to the entry that means that NIC`,
        );
      }
      return nets;
    }
    return entries.map((entry, at) => {
      const before = old[keyed[at] ?? -1] ?? reading.pairs.get(entry);
      const { id: _, label: __, ...net } = entry;
      const label = written[at]?.label ?? this.#keptLabel(before, nets);
      return { ...label && { label }, ...net, mac: net.mac || (before?.mac ?? "") };
    });
  }

  /** A file that does not name a device leaves its name alone. In an editor, the user has deleted it. */
  #keptLabel(device: Identity | undefined, others: readonly Identity[]): string | undefined {
    return this.#flags.isEdit || others.some(({ label }) => label === device?.label)
      ? undefined
      : device?.label;
  }

  /** Old definitions record only the image of the OS disk, and only after --image. */
  #noteImage(disk: Disk, image: string): void {
    const { osdisk, custom } = this.#old;
    const origin = disk.origin ??
      (disk === osdisk ? custom.find(({ name }) => name === IMAGE_FIELD)?.value : undefined);
    if (origin === image || origin === undefined && !wasAdded(disk)) return;
    const made = origin === undefined ? "already exists" : `was made from ${origin}`;
    this.notes.set(
      `The image ${image} is ignored: disk ${disk.path} ${made}, and keeps its content.`,
      "image",
    );
  }
}
