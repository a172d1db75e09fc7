// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Asks a QEMU executable for the devices and disk drivers that libvirt's capabilities do not list.
 * Distributions leave some out of their builds, or package them as modules.
 */
import { runTool } from "../posix/run_tool.ts";
import { parseIfJson } from "../std/json.ts";

const TIMEOUT_MS = 20_000;

/** QEMU's device for each part (model/definition/host_offer.ts). */
const DEVICES: Readonly<Record<string, string>> = {
  "scsi:lsilogic": "lsi53c895a",
  "scsi:lsisas1068": "mptsas1068",
  "scsi:lsisas1078": "megasas",
  "scsi:vmpvscsi": "pvscsi",
  "scsi:am53c974": "am53c974",
  "scsi:dc390": "dc390",
  "nic:e1000": "e1000",
  "nic:e1000e": "e1000e",
  "nic:igb": "igb",
  "nic:ne2k_pci": "ne2k_pci",
  "nic:pcnet": "pcnet",
  "nic:rtl8139": "rtl8139",
  "nic:vmxnet3": "vmxnet3",
  "usb:ehci": "usb-ehci",
  "usb:nec-xhci": "nec-usb-xhci",
  "usb:pci-ohci": "pci-ohci",
  "usb:piix4-uhci": "piix4-usb-uhci",
  "usb:qemu-xhci": "qemu-xhci",
  "sound:ac97": "AC97",
  "sound:es1370": "ES1370",
  "sound:ich6": "intel-hda",
  "sound:ich9": "ich9-intel-hda",
  "sound:sb16": "sb16",
  "sound:usb": "usb-audio",
  "watchdog:i6300esb": "i6300esb",
  "watchdog:ib700": "ib700",
  "redirdev:usb": "usb-redir",
  "smartcard:host": "ccid-card-emulated",
  "smartcard:passthrough": "ccid-card-passthru",
};

/** HTTP, FTP and SSH are left out, because libvirt may serve those through nbdkit. */
const DISK_DRIVERS = ["rbd", "iscsi", "gluster", "nfs", "qed", "vdi", "vhdx", "vmdk", "vpc"];

const QEMU_ARGUMENTS = [
  ...["-S", "-machine", "none,accel=tcg", "-nodefaults", "-no-user-config"],
  ...["-display", "none", "-qmp", "stdio"],
];

const QMP_COMMANDS: readonly object[] = [
  { execute: "qmp_capabilities" },
  { execute: "qom-list-types", arguments: { implements: "device" }, id: "devices" },
  // QEMU's list of drivers includes modules that are not installed. Without options, a driver opens nothing.
  ...DISK_DRIVERS.map((driver) => ({
    execute: "human-monitor-command",
    arguments: { "command-line": `drive_add 0 if=none,driver=${driver}` },
    id: driver,
  })),
  { execute: "quit" },
];

/**
 * The parts that this QEMU is known to lack.
 * @throws VirtxError if it cannot be run
 */
export async function probeMissingParts(emulator: string): Promise<readonly string[]> {
  const input = QMP_COMMANDS.map((command) => `${JSON.stringify(command)}\n`).join("");
  const tool = { path: emulator, from: "qemu-system-x86", timeoutMs: TIMEOUT_MS, answers: true, input };
  return missingInReplies((await runTool(tool, QEMU_ARGUMENTS)).stdout);
}

/** @param output QMP's replies, one per line. A reply that is absent or an error makes nothing missing */
export function missingInReplies(output: string): readonly string[] {
  const replies = new Map<unknown, unknown>();
  for (const line of output.split("\n")) {
    const reply = Object(parseIfJson(line));
    replies.set(reply.id, reply.return);
  }
  const types = replies.get("devices");
  const devices = new Set(Array.isArray(types) ? types.map((type) => Object(type).name) : []);
  const isUnknownDriver = (driver: string): boolean => {
    const reply = replies.get(driver);
    return typeof reply === "string" && reply.includes(`Unknown driver '${driver}'`);
  };
  return [
    ...devices.size === 0 ? [] : Object.keys(DEVICES).filter((part) => !devices.has(DEVICES[part])),
    ...DISK_DRIVERS.filter(isUnknownDriver).map((driver) => `driver:${driver}`),
  ];
}
