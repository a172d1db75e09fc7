// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The one comparison of the virtual hardware that a definition needs with what a host offers.
 *
 * A wrong refusal keeps a VM down, whereas a missed one only leaves the error to libvirt. So an offer lists
 * what is known to be missing, and everything else passes: a part that this version does not know, a VM with
 * another emulator, and any VM on a host whose offer is unknown.
 */
import { chipsetOf } from "../cluster/machine_type.ts";
import { type Message, msg, safe } from "../message.ts";
import { didYouMean } from "../suggest.ts";

/** What a definition needs. domain_xml/checks/hardware_needs.ts finds it. */
export interface HardwareNeeds {
  /** Each of these three is empty if the host chooses it. */
  readonly arch: string;
  readonly emulator: string;
  readonly machine: string;
  /** `kind:model` in libvirt's names, such as `video:qxl`. The kinds are those of {@link PARTS}. */
  readonly parts: readonly string[];
}

/** What a host's default emulator can run. It is plain data, so that a host can publish it. */
export interface HostOffer {
  readonly arch: string;
  readonly emulator: string;
  /** Names and aliases. Empty if unknown. */
  readonly machines: readonly string[];
  readonly deprecated: readonly string[];
  /** The parts that are known to be missing, by chipset. */
  readonly missing: Readonly<Record<string, readonly string[]>>;
  /** Whether a firmware image is gone. Only the host itself can tell. */
  readonly lacksLoader?: ((path: string) => boolean) | undefined;
}

/** Something that a definition needs and a host does not offer. */
export interface HardwareLack {
  /** `machine`, or the kind of a part. */
  readonly kind: string;
  readonly model: string;
  /** The field of a request that asks for it. */
  readonly field: string;
  /** In words: `the video card qxl`. */
  readonly what: string;
  /** What to do about it on that host. */
  readonly remedy: Message;
  /** The Debian package that would provide it, if there is one. */
  readonly package?: string;
}

interface PartKind {
  readonly field: string;
  readonly noun: string;
  readonly remedy: Message;
}

const EDIT = msg`change that device with virsh edit`;

const PARTS: Readonly<Record<string, PartKind>> = {
  firmware: { field: "vmdef.firmware", noun: "firmware", remedy: msg`install that firmware` },
  loader: { field: "vmdef.firmware", noun: "firmware image", remedy: msg`install that firmware` },
  tpm: { field: "vmdef.tpm", noun: "TPM", remedy: msg`install swtpm and its tools, or do without a TPM` },
  video: { field: "vmdef.video", noun: "video card", remedy: msg`choose another card` },
  graphics: { field: "vmdef", noun: "display", remedy: EDIT },
  gpu: {
    field: "vmdef.video",
    noun: "GPU",
    remedy: msg`choose another video card, which has no acceleration`,
  },
  bus: { field: "vmdef.disks", noun: "disk bus", remedy: msg`choose another bus` },
  scsi: { field: "vmdef.disks", noun: "SCSI controller", remedy: msg`choose another bus` },
  driver: { field: "vmdef.disks", noun: "disk driver", remedy: msg`install QEMU's module for it` },
  nic: { field: "vmdef.nets", noun: "NIC model", remedy: msg`choose another model` },
  usb: { field: "vmdef", noun: "USB controller", remedy: EDIT },
  sound: { field: "vmdef", noun: "sound card", remedy: EDIT },
  watchdog: { field: "vmdef.watchdog", noun: "watchdog", remedy: EDIT },
  redirdev: { field: "vmdef", noun: "redirection of", remedy: EDIT },
  smartcard: { field: "vmdef", noun: "smart card mode", remedy: EDIT },
};

/** Whether a guest can be given another one in its place, without losing data. */
export function isReplaceable({ kind, model }: Pick<HardwareLack, "kind" | "model">): boolean {
  if (kind === "firmware") return model === "bios";
  return !["loader", "tpm", "bus", "driver"].includes(kind);
}

/** Everything that a definition needs and a host is known not to offer. */
export function hardwareLacks(needs: HardwareNeeds, offer: HostOffer | undefined): readonly HardwareLack[] {
  if (offer === undefined || !appliesTo(needs, offer)) return [];
  const { machine, parts } = needs;
  const chipset = chipsetOf(machine);
  const lacks = parts.filter((part) => isMissing(offer, chipset, part))
    .map((part) => partLack(part, chipset, offer));
  if (machine === "" || offer.machines.length === 0 || offer.machines.includes(machine)) return lacks;
  const suggestion = chipset === machine ? didYouMean(machine, offer.machines) : "";
  const what = `the machine type ${machine}`;
  const remedy = msg`choose another type${safe(suggestion)}`;
  return [{ kind: "machine", model: machine, field: "vmdef.machine", what, remedy }, ...lacks];
}

/** The reason for a refusal on the host itself. */
export function lackMessage({ what, remedy }: HardwareLack): Message {
  return msg`this host does not have ${safe(what)}; ${remedy}`;
}

/** Without a known chipset, a part is only missing if it is for all of them. */
export function isMissing({ missing, lacksLoader }: HostOffer, chipset: string, part: string): boolean {
  if (part.startsWith("loader:")) return lacksLoader?.(part.slice("loader:".length)) ?? false;
  if (Object.hasOwn(missing, chipset)) return missing[chipset]?.includes(part) ?? false;
  const lists = Object.values(missing);
  // Other boards, such as microvm, have buses and firmware of their own.
  const isOfBoard = chipset !== "" && /^(bus|firmware):/.test(part);
  return !isOfBoard && lists.length > 0 && lists.every((list) => list.includes(part));
}

function appliesTo({ arch, emulator }: HardwareNeeds, offer: HostOffer): boolean {
  return (arch === "" || arch === offer.arch) && (emulator === "" || emulator === offer.emulator);
}

function partLack(part: string, chipset: string, offer: HostOffer): HardwareLack {
  const colon = part.indexOf(":");
  const kind = part.slice(0, colon);
  const model = part.slice(colon + 1);
  const { field, noun, remedy } = PARTS[kind] ?? { field: "vmdef", noun: kind, remedy: EDIT };
  const lack = { kind, model, field, what: `the ${noun} ${model}`, remedy };
  const other = Object.keys(offer.missing).find((one) => !isMissing(offer, one, part));
  const onChipset = other === undefined ? "" : ` for the chipset ${chipset}`;
  if (kind === "gpu") return { ...lack, what: "a GPU for OpenGL" };
  if (kind === "bus") return { ...lack, what: lack.what + onChipset };
  if (part === "firmware:efi") {
    const what = `UEFI firmware${onChipset}`;
    if (other !== undefined) return { ...lack, what, remedy: msg`use --machine ${safe(other)}` };
    return { ...lack, what, remedy: msg`install OVMF`, package: "ovmf" };
  }
  if (part === "firmware:secure") {
    const advice = other === undefined ? msg`install it` : msg`use --machine ${safe(other)}`;
    const what = `UEFI firmware with Secure Boot${onChipset}`;
    return { ...lack, field: "vmdef.secure_boot", what, remedy: msg`${advice}, or turn Secure Boot off` };
  }
  return lack;
}
