// SPDX-License-Identifier: GPL-2.0-or-later
import { Firmware } from "../../model/enums.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import { MEMORY_MAX_MIB } from "../../model/limits.ts";
import { Issues } from "../../model/rules.ts";
import { withNeededLimits } from "../../model/definition/recreation.ts";
import { validateVmdef } from "../../model/definition/validate.ts";
import type { Net, Vmdef } from "../../model/vm.ts";
import { given as givenOf } from "../../std/given.ts";
import { readChoices } from "./choices.ts";
import { readCloudInit } from "./cloud_init.ts";
import { copyDefinition } from "./copy.ts";
import { DEFAULT_CPUS, readCpus } from "./cpus.ts";
import { readCustom } from "./custom.ts";
import { completeDisk, completeDisks, osDiskFirst, readDisk } from "./disks.ts";
import type { ExistingVm } from "./existing_vm.ts";
import { Field, type Table } from "./field.ts";
import { HARDWARE_KEYS, readHardware } from "./hardware.ts";
import { withImageSizes } from "./image_size.ts";
import { Names } from "./names.ts";
import { readNet } from "./nets.ts";
import { impliedGenid } from "../../model/definition/generation_id.ts";
import { profileOf, windowsNicModel } from "../../model/definition/os_profile.ts";
import { withProfileBuses } from "./profile.ts";

/** The keys of a definition, with their names in the API. */
const KEYS = {
  name: [],
  cpus: ["cpudef"],
  memory: [],
  firmware: [],
  osdisk: [],
  disks: [],
  nets: [],
  vlan: ["vlanid"],
  numa: [],
  genid: [],
  on_io_error: [],
  watchdog: [],
  os: [],
  description: [],
  tpm: [],
  secure_boot: [],
  network_boot: [],
  cloud_init: [],
  ...HARDWARE_KEYS,
  relaxed_limits: [],
  custom: [],
} as const;
type Key = keyof typeof KEYS;

const MEMORY_KEYS = { size: ["total"], hugepages: ["hp"], max: [] } as const;
const REQUEST_KEYS = { vmdef: [], host: [] } as const;
/** The least memory without a unit that is accepted as MiB. */
const BARE_MEMORY_MIN_MIB = 64;

const NUMA_KEYS = { placement: [] } as const;

/** What else is known when a definition is read. */
export interface ReadOptions {
  /** Replaces the name in the text, which is optional then, as in a template. */
  readonly name?: string | undefined;
  /**
   * If the text has another name, its definition is copied (see copyDefinition) instead of renamed, and this
   * is called with that name.
   */
  readonly copied?: (from: string) => void;
  /** Paths that new disks cannot have, such as those of the VM's current disks. */
  readonly taken?: Iterable<string>;
  /** The current definition of a VM that is changed. Its devices can have properties that new ones cannot. */
  readonly old?: Vmdef;
  /** In MiB, for new disks that have an image and no size. */
  readonly imageSizes?: ReadonlyMap<string, number> | undefined;
  /** Fills in what the text leaves open from that VM, instead of choosing new values. */
  readonly existing?: ExistingVm;
  /** The guest OS that a flag names. Its profile applies instead of that of the text. */
  readonly os?: string | undefined;
}

/**
 * Reads a definition from parsed data, in the format for people or in the API's (protocol.md §1, Vmdef). Data
 * with `cpudef` is in the API's format, in which missing fields are 0.
 *
 * @param where the data is from, for messages
 * @throws VirtxError invalid, with an issue for each mistake
 */
export function readDefinition(value: unknown, where: string, options: ReadOptions = {}): Vmdef {
  const issues = new Issues();
  const names = new Names();
  const table = definitionField(new Field(issues, "", value))?.table(KEYS, "a table of name, memory, disks");
  const def = table && new Reader(table, names, options).read();
  const found = issues.found.length > 0 || def === undefined
    ? issues.found
    : namedIssues(def, names, options.old);
  if (def === undefined || found.length > 0) throw invalidDefinition(where, found);
  const { name, copied } = options;
  if (name === undefined || copied === undefined || name === def.name) return def;
  copied(def.name);
  return copyDefinition(def, name);
}

/**
 * Finds the definition in data that can be the whole body of a request to create a VM (protocol.md §1,
 * VmCreateOptions).
 */
function definitionField(field: Field): Field | undefined {
  if (!field.isTable || !field.entries().some(([key]) => key === "vmdef")) return field;
  const table = field.table(REQUEST_KEYS, "a table");
  const host = table?.get("host");
  if (host !== undefined && host.text() !== "") host.refuse("must be given on the command line instead");
  return table?.get("vmdef") ?? table?.missing("vmdef");
}

/** The rules of the model that a definition breaks, with the user's names of the fields. */
export function namedIssues(def: Vmdef, names: Names, old?: Vmdef): readonly FieldIssue[] {
  return validateVmdef(def, old).map(({ field, message }) => ({ field: names.of(field), message }));
}

/** The error for a definition with these issues. */
export function invalidDefinition(where: string, issues: readonly FieldIssue[]): VirtxError {
  return new VirtxError("invalid", `Cannot use ${where} as the definition of a VM`, { issues });
}

class Reader {
  readonly #table: Table<Key>;
  readonly #names: Names;
  readonly #options: ReadOptions;
  readonly #sparse: boolean;
  readonly #os: unknown;

  constructor(table: Table<Key>, names: Names, options: ReadOptions) {
    this.#table = table;
    this.#names = names;
    this.#options = options;
    this.#sparse = table.spelling("cpus") === "cpudef";
    // The API omits what is off, so a whole definition in its format gets no defaults.
    this.#os = this.#sparse && table.get("firmware") ? undefined : options.os ?? table.get("os")?.value;
    for (const key of ["name", "vlanid", "genid", "custom", "disks", "nets"]) {
      names.add(key, () => table.name(key));
    }
  }

  read(): Vmdef {
    const table = this.#table;
    const { name: given, copied, existing, old } = this.#options;
    const fallback = given ?? (existing && old?.name);
    const own = (fallback === undefined ? this.#required("name") : (copied ?? existing) && table.get("name"))
      ?.text();
    const name = (existing && given) ?? own ?? fallback ?? "";
    const description = table.get("description")?.text();
    const { firmware, secure_boot } = this.#firmware();
    const netFields = table.get("nets")?.items() ?? [];
    const def: Vmdef = {
      name,
      cpudef: this.#cpus(),
      memory: this.#memory(),
      numa: { placement: this.#numa() },
      ...this.#disks(name, own),
      nets: this.#nets(netFields),
      vlanid: table.get("vlan")?.count() ?? 0,
      firmware,
      genid: this.#genid(),
      ...readChoices({
        on_io_error: table.get("on_io_error"),
        watchdog: table.get("watchdog"),
        os: table.get("os"),
        network_boot: table.get("network_boot"),
      }),
      ...givenOf({
        tpm: (table.get("tpm")?.flag() ?? profileOf(this.#os) !== undefined) || undefined,
        secure_boot: secure_boot || undefined,
        cloud_init: readCloudInit(table.get("cloud_init")),
      }),
      ...(description && { description }),
      ...readHardware((key) => table.get(key)),
      custom: this.#custom(),
    };
    const whole = existing?.complete(def, own, netFields) ?? def;
    return table.get("relaxed_limits")?.flag() ? withNeededLimits(whole, old) : whole;
  }

  #required(key: Key): Field | undefined {
    return this.#table.get(key) ?? this.#table.missing(key);
  }

  /** A default must not change the firmware of an existing VM, which might no longer boot. */
  #firmware(): Pick<Vmdef, "firmware" | "secure_boot"> {
    const hasProfile = profileOf(this.#os) !== undefined;
    const { old, existing } = this.#options;
    const chosen = this.#table.get("firmware")?.word(Firmware);
    const firmware = chosen ?? old?.firmware ?? (hasProfile ? Firmware.uefi : Firmware.bios);
    const usual = firmware === old?.firmware ? old.secure_boot : hasProfile && firmware === Firmware.uefi;
    const secure = this.#table.get("secure_boot")?.flag();
    const isKept = chosen === undefined && (firmware === Firmware.uefi) !== hasProfile ||
      secure === undefined && Boolean(usual) !== (hasProfile && firmware === Firmware.uefi);
    if (isKept) {
      existing?.notes.set(
        "The VM keeps its firmware; write firmware and secure_boot to change it.",
        undefined,
      );
    }
    return { firmware, secure_boot: secure ?? usual };
  }

  #genid(): string {
    const written = this.#table.get("genid")?.text()?.toLowerCase();
    if (written !== undefined) return written === "none" ? "" : written;
    const { existing, old } = this.#options;
    return existing?.impliedGenid(this.#table.get("os")?.value) ?? impliedGenid(this.#os, old);
  }

  #cpus(): Vmdef["cpudef"] {
    const field = this.#table.get("cpus");
    if (field === undefined) return { ...DEFAULT_CPUS, cores: profileOf(this.#os)?.cpus ?? 1 };
    const base = this.#sparse ? { ...DEFAULT_CPUS, model: "" } : DEFAULT_CPUS;
    const { cpudef, naming } = readCpus(field, base);
    this.#names.add("cpudef", naming);
    return cpudef;
  }

  #memory(): Vmdef["memory"] {
    const profile = profileOf(this.#os);
    if (profile && !this.#table.get("memory")) return { total: profile.memoryMiB, hp: false };
    const field = this.#required("memory");
    if (!field?.isTable) {
      this.#requireUnit(field, BARE_MEMORY_MIN_MIB);
      this.#names.add("memory", () => this.#table.name("memory"));
      return { total: field?.size(1, MEMORY_MAX_MIB) ?? 0, hp: false };
    }
    const table = field.table(MEMORY_KEYS, "a size or a table");
    this.#names.add("memory", table?.naming ?? field.naming);
    const size = table?.get("size") ?? table?.missing("size");
    this.#requireUnit(size, BARE_MEMORY_MIN_MIB);
    const max = table?.get("max")?.size(0, MEMORY_MAX_MIB);
    return {
      total: size?.size(1, MEMORY_MAX_MIB) ?? 0,
      hp: table?.get("hugepages")?.flag() ?? false,
      ...(max && { max }),
    };
  }

  /**
   * Refuses a size without a unit, which was probably not meant as MiB. The API has no units.
   * @param bareMin the smallest number that can only mean MiB. For disks there is none: 100 may mean GiB.
   */
  #requireUnit(size: Field | undefined, bareMin = Infinity): void {
    const { value } = size ?? {};
    if (this.#sparse || typeof value !== "number" || value <= 0 || value >= bareMin) return;
    size?.refuse(`must have a unit: ${value}MiB or ${value}GiB?`);
  }

  #numa(): boolean {
    const table = this.#table.get("numa")?.table(NUMA_KEYS, "a table such as {placement: true}");
    return table?.get("placement")?.flag() ?? false;
  }

  #nets(fields: readonly Field[]): Vmdef["nets"] {
    let first: Net | undefined;
    return fields.map((item, index) => {
      const model = profileOf(this.#os) && windowsNicModel(first?.model);
      const { net, naming } = readNet(item, this.#sparse, [], model);
      first ??= net;
      this.#names.add(`nets[${index}]`, naming);
      return net;
    });
  }

  #custom(): Vmdef["custom"] {
    const field = this.#table.get("custom");
    return (field === undefined ? [] : readCustom(field)).map(({ custom, naming }, index) => {
      this.#names.add(`custom[${index}]`, naming);
      return custom;
    });
  }

  /** The OS disk is `osdisk` if it is given, or chosen from the list. */
  #disks(vmName: string, fileName: string | undefined): Pick<Vmdef, "osdisk" | "disks"> {
    const osField = this.#table.get("osdisk");
    const fields = this.#table.get("disks")?.items() ?? [];
    for (const disk of osField === undefined ? fields : [osField, ...fields]) {
      this.#requireUnit(disk.entries().find(([key]) => key === "size")?.[1]);
    }
    const drafts = fields.map(readDisk);
    if (osField === undefined && drafts.length === 0) this.#table.missing(this.#sparse ? "osdisk" : "disks");
    const named = osField === undefined ? [] : [readDisk(osField)];
    const { existing, taken = [] } = this.#options;
    const listed = withProfileBuses([...named, ...drafts], this.#os);
    const sized = withImageSizes(existing?.disks(listed, fileName) ?? listed, this.#options.imageSizes);
    const all = completeDisks(sized, vmName, taken, this.#sparse);
    const ordered = named.length > 0 ? all : osDiskFirst(all);
    for (const [position, { naming }] of ordered.entries()) {
      this.#names.add(position === 0 ? "osdisk" : `disks[${position - 1}]`, naming);
    }
    const [osdisk = completeDisk({ path: "" }), ...disks] = ordered.map(({ disk }) => disk);
    return { osdisk, disks };
  }
}
