// SPDX-License-Identifier: GPL-2.0-or-later
/** What a VM that is made from another one takes over. */
import { given } from "../../std/given.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../enums.ts";
import { VirtxError } from "../error.ts";
import { safe } from "../message.ts";
import { type CloudInit, type CustomField, type Disk, isTag, isWritten, tagsIn, type Vmdef } from "../vm.ts";
import { unlessEmpty } from "./cloud_init.ts";
import { newPath, provisioningAt } from "./new_paths.ts";
import { LEASE_FIELD } from "../lease.ts";
import { UNFILTERED_FIELD } from "./unfiltered_nics.ts";
import { DRAIN_FIELD, RULE_FIELDS, rulesOf } from "../placement_rules.ts";
import { shownTag } from "../secret_values.ts";
import { STACK_FIELD } from "../stack.ts";
import { BACKUP_FIELDS, BACKUP_PLAIN_FIELD, backupRuleOf } from "../storage/backup.ts";
import { IMAGE_FIELD } from "../storage/image.ts";
import { IMPORT_FIELD } from "../storage/ova.ts";
import { START_FIELDS, startRuleOf } from "./start_order.ts";
import { TEST_FIELD } from "../test_vm.ts";
import { isVolume } from "../storage/volume.ts";
import { withoutHiddenUserData } from "./user_data.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

/**
 * - `copy`: a clone, or a VM that is restored from a backup or the trash under another name.
 * - `instance`: a VM from a template.
 * - `blank`: a VM with the definition of another, and empty disks.
 */
type Heir = "copy" | "instance" | "blank";

interface Setting {
  readonly heirs: readonly Heir[];
  /** Whether a custom field belongs to it. */
  readonly isField?: (field: CustomField) => boolean;
  /** Removes one that is no custom field. */
  readonly without?: (def: Vmdef) => Vmdef;
  /** What may surprise about a copy. */
  readonly note?: (original: Vmdef, copy: Vmdef) => string | false | undefined;
}

const ALL: readonly Heir[] = ["copy", "instance", "blank"];

/**
 * Who inherits which setting. All get the hardware. None gets the identity ({@link withOwnIdentity}), or an
 * association that goes by the UUID. A test requires a row for each custom field of virtxd.
 */
export const INHERITANCE: readonly Setting[] = [
  {
    // With the same host name and data, a copy must not come up beside its original unasked.
    isField: among(START_FIELDS.autostart),
    heirs: ["instance", "blank"],
    note: (original, copy) =>
      startRuleOf(original.custom).autostart &&
      (startRuleOf(copy.custom).autostart
        ? "like the original, the copy starts when its host boots"
        : "unlike the original, the copy does not start when its host boots"),
  },
  {
    // Protection is for the data of one VM. Its copies are often made to be thrown away.
    without: ({ deletion_protection: _, ...def }) => def,
    heirs: ["blank"],
    note: (original, copy) =>
      original.deletion_protection && !copy.deletion_protection && "the copy is not protected from deletion",
  },
  {
    // Everybody can use a template. A copy has the document on its disk anyway.
    without: withoutHiddenUserData,
    heirs: ["copy"],
    note: ({ user_data }, copy) =>
      user_data && user_data === copy.user_data &&
      "the copy runs the original's user-data at its first start",
  },
  {
    isField: among(...Object.values(BACKUP_FIELDS), BACKUP_PLAIN_FIELD),
    heirs: ALL,
    note: (_original, { custom }) =>
      backupRuleOf(custom) &&
      `the copy keeps the backup schedule: every ${custom.find(among(BACKUP_FIELDS.every))?.value}`,
  },
  {
    isField: isTag,
    heirs: ALL,
    note(original, copy) {
      // Viewers read it as the warning of an operation.
      const tags = tagsIn(copy.custom.filter(isTag).map(shownTag)).map(quoteIfNeeded).join(", ");
      return original.custom.some(isTag) && tags &&
        `the copy keeps the tags that jobs and firewalls select by: ${tags}`;
    },
  },
  {
    isField: among(...Object.values(RULE_FIELDS)),
    heirs: ALL,
    note(_original, { custom }) {
      const { hostTags: _, ...rules } = rulesOf(custom);
      const groups = [...new Set(Object.values(rules).flat())].join(", ");
      return groups && `the copy is in the placement groups: ${groups}`;
    },
  },
  {
    isField: among(START_FIELDS.order, START_FIELDS.delay, DRAIN_FIELD, LEASE_FIELD, IMAGE_FIELD),
    heirs: ALL,
  },
  { isField: among(UNFILTERED_FIELD), heirs: ALL },
  // It has the original's name in it, so it only counts once the copy is renamed to replace that.
  { isField: among(STACK_FIELD), heirs: ALL },
  { isField: among(TEST_FIELD, IMPORT_FIELD), heirs: [] },
];

/** A disk as another VM gets it. A read-only one exists, and is not that VM's to delete. */
export function shared(disk: Disk): Disk {
  return disk.readonly
    ? { ...disk, man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 }
    : disk;
}

/** Leaves out what two VMs cannot both have. @param own has the IP addresses to use instead */
export function withOwnIdentity({ cloud_init, ...def }: Vmdef, name: string, own: CloudInit = {}): Vmdef {
  const { address, gateway, extra_addresses, extra_gateway } = own;
  const shared = given({ ...cloud_init, address, gateway, extra_addresses, extra_gateway });
  return {
    ...def,
    ...given({ cloud_init: unlessEmpty(shared) }),
    name,
    nets: def.nets.map(({ ip: _, extra_ips: _extra, ...net }) => ({ ...net, mac: "" })),
    genid: def.genid === "" ? "" : "auto",
  };
}

/** Leaves out the settings that such a VM does not inherit. */
export function inherited(def: Vmdef, heir: Heir): Vmdef {
  const dropped = INHERITANCE.filter(({ heirs }) => !heirs.includes(heir));
  const custom = def.custom.filter((field) => !dropped.some(({ isField }) => isField?.(field)));
  return dropped.reduce<Vmdef>((rest, { without }) => without?.(rest) ?? rest, { ...def, custom });
}

/** A copy is often only made to look at a file, but schedules, jobs and firewalls treat it like any VM. */
export function copyNotes(original: Vmdef, copy: Vmdef): readonly string[] {
  return INHERITANCE.flatMap(({ note }) => note?.(original, copy) || []);
}

function among(...names: readonly string[]): (field: CustomField) => boolean {
  return ({ name }) => names.includes(name);
}

export function asNewFile(disk: Disk): Disk {
  return { ...disk, device: DiskDevice.disk, man: DiskManagement.managed, prov: DiskProvisioning.thin };
}

/**
 * Gives each disk that is written to or restored a new file in the directory of the VM.
 * @param reserved paths that only the disk which has one now can get
 */
export function withNewFiles(
  def: Vmdef,
  all: readonly Disk[],
  pool: string | undefined,
  nameInPaths: string = def.name,
  reserved: readonly string[] = [],
): Vmdef {
  const taken = new Set<string>();
  const [osdisk = def.osdisk, ...disks] = all.map((disk) => {
    if (!isWritten(disk) && disk.backup === undefined) return shared(disk);
    const others = new Set([...taken, ...reserved.filter((path) => path !== disk.path)]);
    const path = newPath(disk, nameInPaths, others, pool);
    if (path === undefined) {
      throw new VirtxError("invalid", safe(`No directory can have the name ${JSON.stringify(def.name)}`));
    }
    taken.add(path);
    return { ...disk, path, ...isVolume(path) && { prov: provisioningAt(path) } };
  });
  return { ...def, osdisk, disks };
}
