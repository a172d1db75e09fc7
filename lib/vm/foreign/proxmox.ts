// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { unescape } from "node:querystring";
import { chipsetOf } from "../../model/cluster/machine_type.ts";
import { DiskBus, Firmware } from "../../model/enums.ts";
import { SMBIOS_FIELDS } from "../../model/hardware.ts";
import { isUuid } from "../../model/uuid.ts";
import { given } from "../../std/given.ts";
import { bootLosses, byAddress, count, type ForeignDisk, type ForeignVm, nic } from "./foreign_vm.ts";
import { proxmoxNaming } from "./nic_names.ts";

/** Bookkeeping, and devices that every VM of virtxd has. */
const IMPLIED = /^((meta|digest|parent|lock|agent|tablet|rng0):|serial0:socket$|hotplug:(?!.*(cpu|memory)))/;
/** The options of `agent` that turn freezing off. Later releases have renamed the first. */
const FREEZE_OPTIONS = ["freeze-fs-on-backup", "freeze-fs", "guest-fsfreeze"];
/** The letters of the older `boot: cdn`. */
const BOOT_LETTERS: Readonly<Record<string, string>> = { c: "disk", d: "cdrom", n: "net" };

/**
 * Reads Proxmox's qemu-server.conf (qm.conf(5)).
 * @param devices the names of the disks in a backup. Without them, the disks are in their storages
 * @throws VirtxError invalid
 */
export function readProxmox(text: string, devices?: readonly string[]): ForeignVm {
  const lines = (text.split(/^\[/m)[0] ?? "").split(/\r?\n/); // sections are snapshots and pending changes
  const values = new Map(lines.flatMap((line) => {
    const [, key, value = ""] = /^([\w-]+):(.*)/.exec(line) ?? [];
    return key ? [[key, value.trim()]] : [];
  }));
  const unread = new Set(values.keys()), dropped: string[] = [];
  /** `value,key=value`. The first has the key "". */
  const options = (key: string): ReadonlyMap<string, string> => {
    unread.delete(key);
    const parts = values.get(key)?.split(",") ?? [];
    return new Map(
      parts.map((part) => [/^([^=]*)=/.exec(part)?.[1] ?? "", part.slice(part.indexOf("=") + 1)]),
    );
  };
  const get = (key: string) => options(key).get("") ?? "";
  const reportRest = (key: string, known: RegExp) => {
    for (const [name, value] of options(key)) if (!known.test(name)) dropped.push(`${key} ${name}=${value}`);
  };
  const keys = (pattern: RegExp, first: readonly string[] = []) =>
    [...values.keys()].filter((key) => pattern.test(key)).sort(byAddress(first));

  const order = [...options("boot").get("order")?.split(";", 64) ?? [], get("bootdisk")];
  const scsi = get("scsihw").startsWith("virtio") ? DiskBus.virtioScsi : DiskBus.sata;
  const imported = new Set<string>();
  const disks = keys(/^(ide|sata|scsi|virtio)\d+$/, order).flatMap((key): ForeignDisk[] => {
    const disk = options(key), volume = disk.get("") ?? disk.get("file") ?? "";
    const place = devices
      ? devices.includes(`drive-${key}`) && { file: `drive-${key}` }
      : disk.get("media") !== "cdrom" && inStorage(volume);
    if (!place) {
      const what = devices ? "is not in the backup" : "is a CD or a device of its host";
      if (volume !== "none") dropped.push(`${key} "${volume}", which ${what}`);
      return [];
    }
    imported.add(key);
    reportRest(key, /^(|file|size|format|media|backup|iothread|discard|serial)$/);
    const bus = key.startsWith("virtio") ? DiskBus.virtioBlk : key.startsWith("scsi") ? scsi : DiskBus.sata;
    const discard = disk.get("discard") === "on" || undefined;
    const skip_backup = /^(0|no|off|false)$/i.test(disk.get("backup") ?? "") || undefined;
    return [{ ...place, bus, ...given({ discard, skip_backup, serial: disk.get("serial") }) }];
  });
  const nics = keys(/^net\d+$/).map((key) => {
    const net = options(key), [type = "", mac = ""] = [...net].find(([, value]) => value.includes(":")) ?? [];
    reportRest(key, /^(|model|macaddr|bridge|tag|link_down|virtio|e1000e?)$/);
    return {
      ...nic(net.get("bridge") ?? "", net.get("model") ?? net.get("") ?? type, mac),
      ...net.has("tag") && { vlan: count(net.get("tag"), `${key} tag`) },
      ...net.get("link_down") === "1" && { link: "down" as const },
    };
  });
  const letters = [...get("boot") || options("boot").get("legacy") || ""];
  const bootKinds = letters.length > 0
    ? letters.map((letter) => BOOT_LETTERS[letter] ?? "")
    : order.map((key) => imported.has(key) ? "disk" : key);
  dropped.push(...bootLosses(bootKinds, disks));
  reportRest("machine", /^(|type)$/);
  if (options("tpmstate0").get("version") === "v1.2") dropped.push("TPM version 1.2; it gets a TPM 2.0");
  const smbios = options("smbios1"), uuid = smbios.get("uuid")?.toLowerCase() ?? "";
  const strings = SMBIOS_FIELDS.filter((name) => smbios.has(name)).map((name) => [
    name,
    Buffer.from(smbios.get(name) ?? "", smbios.get("base64") === "1" ? "base64" : "utf8").toString(),
  ]);
  const isUefi = get("bios") === "ovmf", number = (key: string) => count(get(key) || "1", key);
  const comments = lines.filter((line) => /^#(?!qmdump#|vzdump#)/.test(line));
  const secure_boot = options("efidisk0").get("pre-enrolled-keys") === "1" && isUefi;
  const arch = get("arch").replace("x86_64", "") || undefined;
  // Proxmox defaults to i440fx with either firmware, and adds its own revision to QEMU's versions.
  let machine = (get("machine") || options("machine").get("type") || (arch ? "virt" : "pc")).replace(
    /(\+pve\d+)?(\.pxe)?$/,
    "",
  )
    .replace(/^pc-(?=\d)/, "pc-i440fx-");
  const naming = keys(/^net\d+$/).map((key) => proxmoxNaming(Number(key.slice(3)), chipsetOf(machine)));
  if (secure_boot && chipsetOf(machine) === "pc") {
    dropped.push(`machine type ${machine}; it gets q35, which Secure Boot needs here`);
    machine = "q35";
  }
  const isFreezeOff = FREEZE_OPTIONS.some((name) =>
    /^(0|no|off|false)$/i.test(options("agent").get(name) ?? "")
  );
  const def: ForeignVm["def"] = {
    name: get("name"),
    description: comments.map((line) => unescape(line.slice(1))).join("\n"),
    cpudef: {
      sockets: number("sockets"),
      cores: number("cores"),
      ...get("vcpus") && { online: number("vcpus") },
    },
    memory: { total: count(get("memory") || options("memory").get("current") || "512", "memory") },
    firmware: isUefi ? Firmware.uefi : Firmware.bios,
    machine: machine === (isUefi ? "q35" : "pc") ? undefined : machine,
    secure_boot,
    tpm: options("tpmstate0").size > 0,
    os: get("ostype").startsWith("w") ? "windows" : undefined,
    genid: isUuid(get("vmgenid").toLowerCase()) ? get("vmgenid") : "",
    smbios: strings.length > 0 ? Object.fromEntries(strings) : undefined,
    ...isFreezeOff && { fs_freeze: false },
  };
  // Only the keys: a value may be a password.
  const isDefault = (key: string) =>
    values.get(key) === "0" && !/^(acpi|balloon|kvm|reboot|localtime)$/.test(key);
  const rest = [...unread].filter((key) => !IMPLIED.test(`${key}:${values.get(key)}`) && !isDefault(key));
  if (rest.length > 0) dropped.push(`settings ${rest.join(", ")}`);
  return { def, disks, nics, naming, arch, uuid: isUuid(uuid) ? uuid : undefined, dropped };
}

/**
 * Where a volume is: `STORAGE:100/vm-100-disk-0.qcow2`, after its base if it is a linked clone. A volume of
 * LVM, ZFS or Ceph has no suffix, and is expected as a raw copy.
 */
function inStorage(volume: string): ForeignDisk | undefined {
  const [, datastore, path = ""] = /^([^:/]+):(.+)$/.exec(volume) ?? [];
  if (!datastore) return undefined;
  const parts = path.split("/");
  const isFile = /\.(raw|qcow2|vmdk)$/.test(path);
  return { datastore, file: isFile ? `images/${parts.slice(-2).join("/")}` : `${parts.at(-1)}.raw` };
}
