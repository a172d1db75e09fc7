// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice, Firmware } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { IMAGE_FIELD } from "../../model/storage/image.ts";
import { MEMORY_MAX_MIB } from "../../model/limits.ts";
import { bootDevices, keptBootOrder, withBootOrder } from "../../model/definition/boot_order.ts";
import { normaliseCloudInit } from "../../model/definition/normalise.ts";
import { withNeededLimits } from "../../model/definition/recreation.ts";
import { Issues } from "../../model/rules.ts";
import { didYouMean } from "../../model/suggest.ts";
import {
  allDisks,
  type CloudInit,
  type CustomField,
  type Disk,
  isProvisioned,
  type Net,
  vcpus,
  type Vmdef,
} from "../../model/vm.ts";
import { given } from "../../std/given.ts";
import { addedDiskWarning, addedNicWarning } from "./additions.ts";
import { readChoices } from "./choices.ts";
import { passwordDocument, unlessEmpty } from "../../model/definition/cloud_init.ts";
import { DEFAULT_CPUS, defaultTopology, readCpus } from "./cpus.ts";
import {
  completeDisk,
  completeDisks,
  type DiskDraft,
  type NamedDisk,
  osDiskFirst,
  readDisk,
} from "./disks.ts";
import { namesOfDisk, namesOfNet } from "./device_names.ts";
import { diskWith, existingDiskPairs, pathOfDisk } from "./disk_references.ts";
import { Field } from "./field.ts";
import { type diskPairs, netPairs, numeric, pairs } from "./flag_values.ts";
import { HARDWARE_FLAGS, type HardwareFlags, hardwareFromFlags } from "./hardware.ts";
import { withImage } from "./image_size.ts";
import { Names } from "./names.ts";
import { readNet } from "./nets.ts";
import { namedIssues } from "./read.ts";
import { withProfileBuses } from "./profile.ts";
import { driveNames, withMedia } from "./drives.ts";
import { impliedGenid } from "../../model/definition/generation_id.ts";
import { isWindows, profileOf, windowsNicModel } from "../../model/definition/os_profile.ts";
import { networkOf } from "../../model/network.ts";
import { completeTag } from "./tag_input.ts";

/** The flags that describe a definition, as the user wrote them. */
export interface DefinitionFlags {
  readonly name?: string | undefined;
  /** `4`, or `sockets=2,cores=4,threads=2`. */
  readonly cpus?: string | undefined;
  /** A number, or `none`. */
  readonly maxCpus?: string | undefined;
  readonly cpuModel?: string | undefined;
  readonly memory?: string | undefined;
  /** A size, or `none`. */
  readonly maxMemory?: string | undefined;
  readonly hugepages?: boolean | undefined;
  readonly numaPlacement?: boolean | undefined;
  readonly firmware?: string | undefined;
  /** `size=20GiB`, `path=/vms/ds/x.qcow2,bus=sata`, a path or a size alone. */
  readonly disk?: readonly string[] | undefined;
  /** The media of the CD-ROM drives, see {@link withMedia}: ISO images, paths, or `none`. */
  readonly cdrom?: readonly string[] | undefined;
  /** `bridge=br0,model=e1000`, `network=default`. */
  readonly net?: readonly string[] | undefined;
  /** A number, or `none`. */
  readonly vlan?: string | undefined;
  /** `auto`, `none` or a UUID. */
  readonly genid?: string | undefined;
  readonly onIoError?: string | undefined;
  readonly watchdog?: string | undefined;
  readonly os?: string | undefined;
  readonly description?: string | undefined;
  readonly tpm?: boolean | undefined;
  readonly secureBoot?: boolean | undefined;
  readonly networkBoot?: string | undefined;
  /** The fields that change. An empty one is removed. */
  readonly cloudInit?: CloudInit | undefined;
  readonly hardware?: HardwareFlags | undefined;
  /** The content of --password-file. */
  readonly password?: string | undefined;
  /** The name of the image for the first --disk. */
  readonly image?: string | undefined;
  /** The sizes of the images in MiB, if a flag names one. */
  readonly imageSizes?: ReadonlyMap<string, number> | undefined;
  /** `owner=web team`. */
  readonly custom?: readonly string[] | undefined;
  /** The flags that stand for some of those, by the name of the field. */
  readonly customFlags?: ReadonlyMap<string, string> | undefined;
  /** Paths that new disks cannot have, besides those of the VM. */
  readonly taken?: ReadonlySet<string> | undefined;
  /** Names, paths or IDs of disks to remove. */
  readonly removeDisk?: readonly string[] | undefined;
  /** Names, MAC addresses, IDs, bridges or networks of interfaces to remove. */
  readonly removeNet?: readonly string[] | undefined;
  /** Names of custom fields to remove. */
  readonly removeCustom?: readonly string[] | undefined;
  /** Called if a flag adds a device although it may be meant to change one. */
  readonly warn?: ((warning: string) => void) | undefined;
}

/**
 * Creates a definition from flags, or changes `base` by them. Flags for disks, interfaces and custom fields
 * change the one with the same path, MAC address, ID or name, or add a new one.
 *
 * @param old the current definition of a VM that is changed. Its devices can have properties that new ones
 * cannot.
 * @throws VirtxError invalid, with an issue for each mistake, which names the flag
 */
export function definitionFromFlags(flags: DefinitionFlags, base?: Vmdef, old?: Vmdef): Vmdef {
  const issues = new Issues();
  const names = new Names();
  const reader = new FlagReader(base ? flags : withProfileFlags(flags), base, issues, names);
  const read = reader.read();
  const def = base?.relaxed_limits && issues.found.length === 0 ? withNeededLimits(read, old) : read;
  const found = issues.found.length > 0 ? issues.found : namedIssues(def, names, old);
  // What the flags add is new, even if the rest has existed.
  const added = def.relaxed_limits && !old && found.length === 0 ? namedIssues(read, names, base) : [];
  if (found.length + added.length === 0) {
    for (const warning of reader.warnings) if (warning) flags.warn?.(warning);
    return def;
  }
  throw new VirtxError("invalid", "These flags do not describe a valid VM", { issues: [...found, ...added] });
}

/** Adds the defaults of a new VM's OS profile. */
export function withProfileFlags(flags: DefinitionFlags): DefinitionFlags {
  const profile = profileOf(flags.os);
  if (!isWindows(flags.os)) return flags;
  const { genid = impliedGenid(flags.os) } = flags;
  if (profile === undefined) return { ...flags, genid };
  const { cpus = `${profile.cpus}`, memory = `${profile.memoryMiB}MiB`, tpm = true } = flags;
  const { firmware = "uefi", secureBoot = firmware === "uefi" } = flags;
  return { ...flags, cpus, memory, tpm, firmware, secureBoot, genid };
}

/** The flags for the fields of a definition. */
const FLAG_OF: Readonly<Record<string, string>> = {
  "name": "--name",
  "cpudef": "--cpus",
  "cpudef.model": "--cpu-model",
  "memory": "--memory",
  "memory.max": "--max-memory",
  "description": "--description",
  "secure_boot": "--secure-boot",
  "network_boot": "--network-boot",
  "cloud_init.user": "--user",
  "cloud_init.ssh_keys": "--ssh-key",
  "cloud_init.packages": "--package",
  "cloud_init.address": "--address",
  "cloud_init.gateway": "--gateway",
  "cloud_init.extra_addresses": "--address",
  "cloud_init.extra_gateway": "--gateway",
  "cloud_init.dns": "--dns",
  "vlanid": "--vlan",
  "genid": "--genid",
  "osdisk": "--disk",
  "disks": "--disk",
  "nets": "--net",
  "custom": "--custom",
};

/** A --disk without a path means the disk with its ID or name. Another name is that of a new disk. */
function withPathOfNamed(draft: DiskDraft, disks: readonly Disk[]): DiskDraft {
  const { given, pool, field } = draft;
  const { path, id, label, size, image } = given;
  if (path !== undefined || id === undefined && !label) return draft;
  const disk = diskWith(given, disks);
  if (disk === undefined) {
    const hint = didYouMean(label ?? "", disks.flatMap((one) => one.label ?? []));
    if (id !== undefined) field.refuse(`has the id ${JSON.stringify(id)}, which no disk of the VM has`);
    else if (size === undefined && image === undefined && disks.length > 0) {
      field.refuse(
        `names ${JSON.stringify(label)}, which the VM does not have${hint || "; a new disk needs a size"}`,
      );
    }
    return draft;
  }
  if (pool !== undefined) {
    field.refuse(`names ${disk.path}, which only virtx vm move-disk puts in another pool`);
  }
  return { ...draft, given: { ...given, path: disk.path } };
}

class FlagReader {
  readonly warnings: (string | undefined)[] = [];
  readonly #flags: DefinitionFlags;
  readonly #base: Vmdef | undefined;
  readonly #issues: Issues;
  readonly #names: Names;

  constructor(flags: DefinitionFlags, base: Vmdef | undefined, issues: Issues, names: Names) {
    this.#flags = flags;
    this.#base = base;
    this.#issues = issues;
    this.#names = names;
    for (const [field, flag] of Object.entries(FLAG_OF)) names.add(field, () => flag);
    for (const [field, flag] of Object.entries(HARDWARE_FLAGS)) names.add(field, () => `--${flag}`);
  }

  read(): Vmdef {
    const { name = this.#base?.name ?? this.#missing("--name") ?? "" } = this.#flags;
    const { onIoError = this.#base?.on_io_error, watchdog = this.#base?.watchdog } = this.#flags;
    const { os = this.#base?.os, description = this.#base?.description } = this.#flags;
    const { tpm = this.#base?.tpm, firmware } = this.#flags;
    const { secureBoot = firmware !== "bios" && this.#base?.secure_boot } = this.#flags;
    const { networkBoot = this.#base?.network_boot, cloudInit } = this.#flags;
    const hardware = hardwareFromFlags(this.#issues, this.#flags.hardware ?? {}, this.#base ?? {});
    const def: Vmdef = {
      name,
      cpudef: this.#withRoom(this.#cpus()),
      memory: { ...this.#memory(), ...(hardware.hugepage_size && { hp: true }) },
      numa: { placement: this.#flags.numaPlacement ?? this.#base?.numa.placement ?? false },
      ...this.#disks(name, os),
      nets: this.#nets(os),
      vlanid: this.#vlan(),
      firmware: this.#firmware(),
      genid: this.#genid(),
      ...readChoices({
        on_io_error: onIoError === undefined ? undefined : this.#field("--on-io-error", onIoError),
        watchdog: watchdog === undefined ? undefined : this.#field("--watchdog", watchdog),
        os: os === undefined ? undefined : this.#field("--os", os),
        network_boot: networkBoot === undefined ? undefined : this.#field("--network-boot", networkBoot),
      }),
      ...(tpm && { tpm }),
      ...(secureBoot && { secure_boot: true }),
      ...given({ cloud_init: unlessEmpty(normaliseCloudInit({ ...this.#base?.cloud_init, ...cloudInit })) }),
      ...(description && { description }),
      ...hardware,
      ...this.#password(hardware.user_data),
      custom: this.#custom(),
    };
    const isOwn = (vlan: number | undefined) => vlan !== undefined && vlan !== def.vlanid;
    const nets = def.nets.map(({ vlan, ...net }) => isOwn(vlan) ? { ...net, vlan } : net);
    return withBootOrder({ ...def, nets }, this.#bootOrder(def));
  }

  /** As user-data it is kept secret, and belongs to the VM, so that teams can set it too. */
  #password(userData: string | undefined): Pick<Vmdef, "user_data"> {
    const { password, hardware } = this.#flags;
    if (password === undefined) return {};
    this.#issues.check(/^.+$/.test(password), "--password-file", "must have one line of text");
    this.#issues.check(
      !userData,
      "--password-file",
      hardware?.user_data
        ? "cannot be combined with user-data; add a line with password: to that"
        : "would replace the VM's user-data; confirm that with --user-data none",
    );
    return { user_data: passwordDocument(password) };
  }

  #bootOrder(def: Vmdef): readonly string[] | undefined {
    const { hardware, networkBoot } = this.#flags;
    if (hardware?.boot_order === undefined) {
      return keptBootOrder(
        def,
        this.#base,
        networkBoot === undefined ? undefined : def.network_boot ?? "none",
      );
    }
    const names = [...bootDevices(def).keys()];
    for (const name of def.boot_order?.filter((name) => !names.includes(name)) ?? []) {
      this.#issues.add("--boot-order", `names ${JSON.stringify(name)}, but the VM has ${names.join(", ")}`);
    }
    if (def.boot_order && def.network_boot && networkBoot !== undefined) {
      this.#issues.add(
        "--boot-order",
        "cannot be combined with --network-boot; put net0 into the order instead",
      );
    }
    return def.boot_order;
  }

  #field(name: string, value: unknown): Field {
    return new Field(this.#issues, name, value);
  }

  /** A field for each value of a repeated flag. */
  #fields(flag: string, texts: readonly string[] | undefined, values: typeof diskPairs): readonly Field[] {
    return (texts ?? []).map((text, index) => {
      const name = texts?.length === 1 ? flag : `${flag} #${index + 1}`;
      return this.#field(name, values(this.#issues, name, text));
    });
  }

  #missing(flag: string): undefined {
    this.#issues.add(flag, "is required");
  }

  #cpus(): Vmdef["cpudef"] {
    const { cpus, cpuModel } = this.#flags;
    const base = {
      ...this.#base?.cpudef ?? DEFAULT_CPUS,
      ...(cpuModel !== undefined && { model: cpuModel }),
    };
    if (cpus === undefined) return base;
    const value = cpus.includes("=") ? pairs(this.#issues, "--cpus", cpus) : cpus;
    return readCpus(this.#field("--cpus", numeric(value)), base).cpudef;
  }

  /** If a VM has room for more CPUs, or is to get it, --cpus says how many are plugged in. */
  #withRoom(wanted: Vmdef["cpudef"]): Vmdef["cpudef"] {
    const { cpus, maxCpus } = this.#flags;
    const online = wanted.online ?? vcpus(wanted);
    const simple = (total: number) =>
      defaultTopology(
        total,
        wanted.model,
        total % wanted.threads === 0 ? wanted.threads : 1,
      );
    if (maxCpus === "none") return wanted.online === undefined ? wanted : simple(online);
    if (maxCpus !== undefined) {
      const most = this.#field("--max-cpus", numeric(maxCpus)).count() ?? online;
      this.#issues.check(most >= online, "--max-cpus", `must be at least the ${online} CPUs of the VM`);
      return { ...most === vcpus(wanted) ? wanted : simple(most), online };
    }
    const base = this.#base?.cpudef;
    if (base?.online === undefined || cpus === undefined || cpus.includes("=")) return wanted;
    return { ...online <= vcpus(base) ? { ...base, model: wanted.model } : wanted, online };
  }

  #memory(): Vmdef["memory"] {
    const { memory, maxMemory, hugepages } = this.#flags;
    const base = this.#base?.memory;
    const total = memory === undefined
      ? base?.total ?? this.#missing("--memory")
      : this.#field("--memory", memory).size(1, MEMORY_MAX_MIB);
    const max = maxMemory === undefined
      ? base?.max
      : maxMemory !== "none" && this.#field("--max-memory", maxMemory).size(1, MEMORY_MAX_MIB);
    return { total: total ?? 0, hp: hugepages ?? base?.hp ?? false, ...(max && { max }) };
  }

  #vlan(): number {
    const { vlan } = this.#flags;
    if (vlan === undefined) return this.#base?.vlanid ?? 0;
    return vlan === "none" ? 0 : this.#field("--vlan", numeric(vlan)).count() ?? 0;
  }

  #firmware(): Firmware {
    const { firmware, secureBoot } = this.#flags;
    if (firmware === undefined) return secureBoot ? Firmware.uefi : this.#base?.firmware ?? Firmware.bios;
    return this.#field("--firmware", firmware).word(Firmware) ?? Firmware.bios;
  }

  #genid(): string {
    const { genid } = this.#flags;
    if (genid === undefined) return this.#base?.genid ?? "";
    return genid === "none" ? "" : genid.toLowerCase();
  }

  /** Existing disks keep their positions, new ones follow. */
  #disks(vmName: string, os: string | undefined): Pick<Vmdef, "osdisk" | "disks"> {
    const { removeDisk } = this.#flags;
    const base = this.#base === undefined ? [] : allDisks(this.#base);
    const staying = this.#without(
      "--remove-disk",
      base,
      removeDisk?.map((name) => pathOfDisk(name, base)),
      (disk) => [...namesOfDisk(disk), ...driveNames(disk, base)],
    );
    const drafts = this.#drafts(staying).map((draft) => withPathOfNamed(draft, staying));
    const changes = new Map<string, DiskDraft>();
    for (const draft of drafts) {
      const { path } = draft.given;
      if (path === undefined) continue;
      if (changes.has(path)) draft.field.refuse(`names ${path}, and so does another one`);
      changes.set(path, draft);
    }
    const kept = staying.map((disk): NamedDisk => {
      const change = changes.get(disk.path);
      const { id: _, ...changed } = change?.given ?? {};
      return { disk: { ...disk, ...changed }, naming: change?.naming ?? (() => disk.path) };
    });
    const known = new Set(kept.map(({ disk }) => disk.path));
    const additions = drafts.filter(({ given }) => given.path === undefined || !known.has(given.path));
    // Beside a removal, the new disk is a replacement.
    if (!removeDisk?.length) {
      this.warnings.push(...additions.map((draft) => addedDiskWarning(draft, staying)));
    }
    const added = completeDisks(
      withProfileBuses(
        additions,
        os,
        staying.find(({ device }) => device === DiskDevice.disk),
      ),
      vmName,
      [...base.map(({ path }) => path), ...this.#flags.taken ?? []],
    );
    const keepsOsDisk = this.#base !== undefined && staying.includes(this.#base.osdisk);
    const listed = withMedia([...kept, ...added], this.#flags.cdrom ?? [], this.#issues, added);
    const all = keepsOsDisk ? listed : osDiskFirst(listed);
    for (const [position, { naming }] of all.entries()) {
      this.#names.add(position === 0 ? "osdisk" : `disks[${position - 1}]`, naming);
    }
    const [osdisk, ...disks] = all.map(({ disk }) => disk);
    if (osdisk === undefined) this.#missing("--disk");
    return { osdisk: osdisk ?? completeDisk({ path: "" }), disks };
  }

  /** The disks of the flags. One with an image is as large as that, unless it has a size. */
  #drafts(existing: readonly Disk[]): readonly DiskDraft[] {
    const { disk, image, imageSizes = new Map<string, number>() } = this.#flags;
    const profile = this.#base || image || disk?.length ? undefined : profileOf(this.#flags.os);
    const texts = profile ? [`${profile.diskMiB}MiB`] : disk;
    const fields = this.#fields("--disk", texts, existingDiskPairs(existing));
    const drafts = (fields.length === 0 && image !== undefined ? [this.#imageDisk()] : fields).map(readDisk);
    return drafts.map((draft, at) => {
      const name = draft.given.image ?? (at === 0 ? image : undefined);
      return name === undefined ? draft : withImage(draft, name, imageSizes);
    });
  }

  /** The disk that --image means without --disk: the OS disk of the file if that is new, or another one. */
  #imageDisk(): Field {
    const disk = this.#base?.osdisk;
    if (!disk || !isProvisioned(disk) || disk.source !== undefined) return this.#field("--image", {});
    return this.#field("--image", { path: disk.path, size: `${disk.size}MiB` });
  }

  #nets(os: string | undefined): readonly Net[] {
    const { net, removeNet } = this.#flags;
    const nets = this.#without(
      "--remove-net",
      this.#base?.nets ?? [],
      removeNet,
      namesOfNet,
    )
      .map((net) => ({ net, naming: (key = "name") => `${networkOf(net) ?? net.name} ${key}` }));
    const existing = nets.map(({ net }) => net);
    for (const [at, field] of this.#fields("--net", net, netPairs).entries()) {
      const model = profileOf(os) && windowsNicModel(nets[0]?.net.model);
      const read = readNet(field, false, nets.map(({ net }) => net), model);
      const same = nets.findIndex(({ net }) => net === read.meant);
      if (same === -1) this.warnings.push(addedNicWarning(read.net, net?.[at] ?? "", existing));
      if (same === -1) nets.push(read);
      else nets[same] = read;
    }
    for (const [index, { naming }] of nets.entries()) this.#names.add(`nets[${index}]`, naming);
    return nets.map(({ net }) => net);
  }

  #custom(): readonly CustomField[] {
    const { custom = [], removeCustom } = this.#flags;
    const base = this.#without(
      "--remove-custom",
      this.#base?.custom ?? [],
      removeCustom,
      ({ name }) => [name],
    );
    const values = new Map(base.map(({ name, value }) => [name, value]));
    if (this.#flags.image !== undefined) values.set(IMAGE_FIELD, this.#flags.image);
    for (const typed of custom) {
      const text = typed.includes("=") ? typed : completeTag(typed);
      const equals = text.indexOf("=");
      if (equals < 1) this.#issues.add("--custom", `must be name=value, not ${JSON.stringify(text)}`);
      else values.set(text.slice(0, equals), text.slice(equals + 1));
    }
    return [...values].map(([name, value], index) => {
      this.#names.add(`custom[${index}]`, () => this.#flags.customFlags?.get(name) ?? `--custom ${name}`);
      return { name, value };
    });
  }

  /**
   * Removes items from a list. It is an issue if one of them does not exist, or if a name is that of several.
   * @param namesOf the first name is the item's alone
   */
  #without<T>(
    flag: string,
    items: readonly T[],
    gone: readonly string[] = [],
    namesOf: (item: T) => readonly string[],
  ): readonly T[] {
    const has = items.flatMap(namesOf).filter((name) => name !== "");
    for (const name of gone) {
      const named = items.filter((item) => namesOf(item).includes(name));
      if (named.length === 1) continue;
      const why = named.length === 0
        ? `does not have${didYouMean(name, has)}`
        : `has ${named.length} times: use ${named.map((item) => namesOf(item)[0]).join(" or ")}`;
      this.#issues.add(flag, `names ${JSON.stringify(name)}, which the VM ${why}`);
    }
    return items.filter((item) => !namesOf(item).some((name) => gone.includes(name)));
  }
}
