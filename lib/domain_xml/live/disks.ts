// SPDX-License-Identifier: GPL-2.0-or-later
import { isDeepStrictEqual } from "node:util";
import { diskRef, supports } from "../../model/storage/disk_ref.ts";
import { DiskBus, DiskDevice } from "../../model/enums.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { allDisks, type Disk } from "../../model/vm.ts";
import { targetOf } from "../devices/disks.ts";
import { isDiscardSuppressed } from "../devices/image_discard.ts";
import { threadIds } from "../edit/edit_disks.ts";
import {
  attribute,
  child,
  children,
  element,
  integer,
  printXml,
  trimmedText,
  type XmlElement,
} from "../xml/element.ts";
import { diskElements } from "../parse_devices.ts";
import { aioOf } from "../tuning.ts";
import {
  AT_START,
  type Difference,
  isLive,
  type LiveAction,
  type Machine,
  replacing,
  withAttribute,
} from "./difference.ts";
import type { Slots } from "./slots.ts";
import { isThrottled } from "../threadless.ts";

const field = "disks";

/** A disk of the model with its element. */
export interface PlacedDisk {
  readonly disk: Disk;
  readonly node: XmlElement;
}

/** The disks of a machine by their keys, the OS disk first. A CD-ROM drive stays, whatever is in it. */
export function disksOf({ devices, def }: Machine): ReadonlyMap<string, PlacedDisk> {
  return new Map(
    diskElements(devices?.children ?? []).map((node, at) => {
      const disk = allDisks(def)[at] as Disk;
      const address = ["controller", "bus", "target", "unit"].map((name) =>
        attribute(child(node, "address"), name)
      );
      const drive = `drive ${attribute(child(node, "target"), "bus")} ${address.join(":")}`;
      return [disk.device === DiskDevice.cdrom ? drive : `disk ${disk.path}`, { disk, node }];
    }),
  );
}

/** Plans how a guest loses and gets disks. */
export class DiskPlugs {
  readonly #live: Machine;
  readonly #wanted: Machine;
  readonly #slots: Slots;
  readonly #targets: Set<string>;

  constructor(live: Machine, wanted: Machine, slots: Slots) {
    this.#live = live;
    this.#wanted = wanted;
    this.#slots = slots;
    this.#targets = new Set(children(live.devices, "disk").map(targetOf));
  }

  /** A disk that only the guest has. */
  remove(key: string, placed: PlacedDisk): Difference {
    const { disk, node } = placed;
    const remedy = whyFixed(placed) ?? this.#unplug(key, node);
    const path = disk.device === DiskDevice.cdrom ? {} : { path: disk.path };
    return { key, field, what: `remove ${named(disk)}`, remedy, isRemoval: true, ...path };
  }

  /** A disk that only the definition has. */
  add(key: string, placed: PlacedDisk): Difference {
    const { disk, node } = placed;
    return {
      key,
      field,
      what: `add ${named(disk)}`,
      remedy: whyFixed(placed) ?? this.#plug(node),
      path: disk.path,
    };
  }

  /** A controller that the disk had for itself goes with it. The definition may give its slot away. */
  #unplug(key: string, node: XmlElement): readonly LiveAction[] {
    const own = controllerOf(node);
    const isShared = this.#live.devices?.children.some((other) =>
      other !== node && controllerOf(other) === own
    );
    const controller = isShared || controllersOf(this.#wanted).has(own)
      ? undefined
      : controllersOf(this.#live).get(own);
    this.#slots.free(controller ?? node);
    const detach = (
      key: string,
      device: XmlElement,
    ) => ({ kind: "detach", xml: printXml(device), key } as const);
    return [detach(key, node), ...controller ? [detach(own, controller)] : []];
  }

  #plug(wanted: XmlElement): Difference["remedy"] {
    const node = replacing(wanted, ["boot", "target"], this.#freeTarget(wanted));
    const controller = controllersOf(this.#wanted).get(controllerOf(node));
    if (controller === undefined) return this.#withThread(node);
    const attach = { kind: "attach", xml: printXml(node) } as const;
    if (controllersOf(this.#live).has(controllerOf(node))) return [attach];
    const plugged = this.#withThread(controller);
    return isLive(plugged) ? [...plugged, attach] : plugged;
  }

  /** Plugs in a PCI device, and first the I/O thread that it names. */
  #withThread(device: XmlElement): Difference["remedy"] {
    const plugged = this.#slots.plug(device);
    const id = integer(attribute(child(device, "driver"), "iothread"));
    if (!isLive(plugged) || id === undefined || threadsOf(this.#live).includes(id)) return plugged;
    return [{ kind: "iothread", id }, ...plugged];
  }

  /** The definition may have given its disks other letters since the guest started. */
  #freeTarget(node: XmlElement): XmlElement {
    const wanted = targetOf(node);
    const others = Array.from("abcdefghijklmnopqrstuvwxy", (letter) => wanted.slice(0, 2) + letter);
    const free = [wanted, ...others].find((name) => !this.#targets.has(name)) ?? wanted;
    this.#targets.add(free);
    return withAttribute(child(node, "target") ?? element("target"), "dev", free);
  }
}

/** The differences of a disk that both have. */
export function* changedDisk(
  key: string,
  live: PlacedDisk,
  { disk, node }: PlacedDisk,
): Generator<Difference> {
  const { path, iops = 0, bandwidth = 0 } = disk;
  if (live.disk.bus !== disk.bus || live.disk.device !== disk.device) {
    const remedy = "a disk cannot change its bus or its kind while the guest runs";
    yield { key, field, what: `attach ${named(disk)} in another way`, remedy };
  } else if (live.disk.path !== path) {
    const what = path === "" ? `eject "${live.disk.path}"` : `insert "${path}"`;
    yield { key, field, what, remedy: [changeMedium(live.node, node)], ...path !== "" && { path } };
  }
  const hasOtherDiscard = live.disk.discard !== disk.discard && !isDiscardSuppressed(live.node);
  if (path !== "" && (hasOtherDiscard || live.disk.serial !== disk.serial)) {
    const what = `change the serial number or the discarding of "${path}"`;
    yield { key: `settings of ${key}`, field, what, remedy: AT_START };
  }
  if (live.disk.readonly !== disk.readonly) {
    const what = `make "${path}" ${disk.readonly ? "read-only" : "writable"}`;
    yield { key: `access to ${key}`, field, what, remedy: AT_START };
  }
  const hasThread = (of: XmlElement) => attribute(child(of, "driver"), "iothread") !== undefined;
  // The I/O thread that comes or goes with a limit waits for the next start.
  const followsLimits = disk.iothread !== false && (isThrottled(live.disk) || isThrottled(disk));
  const isRetuned = live.disk.cache !== disk.cache || live.disk.detect_zeroes !== disk.detect_zeroes ||
    (live.disk.bus === disk.bus && !followsLimits && hasThread(live.node) !== hasThread(node));
  if (path !== "" && isRetuned) {
    const what = `change the cache, the detection of zeros or the I/O thread of "${path}"`;
    yield { key: `cache of ${key}`, field, what, remedy: AT_START };
  }
  if (path !== "" && aioOf(live.node) !== aioOf(node)) {
    yield { key: `aio of ${key}`, field, what: `change the AIO mode of "${path}"`, remedy: AT_START };
  }
  if (path === "" || isDeepStrictEqual([live.disk.iops ?? 0, live.disk.bandwidth ?? 0], [iops, bandwidth])) {
    return;
  }
  const remedy = [{ kind: "limits", disk: targetOf(live.node), iops, bandwidth }] as const;
  const throttling = hasThread(live.node) && isThrottled(disk) && !isThrottled(live.disk) &&
    { throttlesThread: true };
  yield { key: `limits of ${key}`, field, what: `change the limits of "${path}"`, remedy, ...throttling };
}

/** libvirt refuses any other difference from the drive that the guest has. */
function changeMedium(drive: XmlElement, wanted: XmlElement): LiveAction {
  const format = attribute(child(wanted, "driver"), "type") ?? "raw";
  const driver = withAttribute(child(drive, "driver") ?? element("driver"), "type", format);
  const node = replacing(drive, ["source", "backingStore", "driver"], driver, child(wanted, "source"));
  return { kind: "update", xml: printXml(withAttribute(node, "type", attribute(wanted, "type") ?? "file")) };
}

/** Why a disk can neither come nor go while the guest runs. Undefined if it can. */
function whyFixed({ disk: { path, device, bus }, node }: PlacedDisk): string | undefined {
  if (device === DiskDevice.cdrom) return "a CD-ROM drive cannot be hot-plugged";
  if (attribute(node, "type") !== diskRef(path).medium || !supports(path, "hotplug")) {
    return `only files below ${IMAGES_ROOT} can be hot-plugged`;
  }
  const isVirtio = bus === DiskBus.virtioBlk || bus === DiskBus.virtioScsi;
  return isVirtio ? undefined : "only virtio-blk and virtio-scsi disks can be hot-plugged";
}

function named({ device, path }: Disk): string {
  return device === DiskDevice.cdrom ? "a CD-ROM drive" : `disk "${path}"`;
}

/** The SCSI controllers of a machine by their keys. */
export function controllersOf({ devices }: Machine): ReadonlyMap<string, XmlElement> {
  const scsi = children(devices, "controller").filter((controller) =>
    attribute(controller, "type") === "scsi"
  );
  return new Map(scsi.map((controller) => [`controller ${attribute(controller, "index")}`, controller]));
}

/** The key of a device's SCSI controller. Empty if it is on another bus. */
function controllerOf(device: XmlElement): string {
  const isScsi = attribute(child(device, "target"), "bus") === "scsi" || device.name === "hostdev";
  return isScsi ? `controller ${attribute(child(device, "address"), "controller")}` : "";
}

/** libvirt only lists the threads if their ids are not 1, 2, 3 and so on. */
function threadsOf({ domain }: Machine): readonly number[] {
  return threadIds(child(domain, "iothreadids"), integer(trimmedText(child(domain, "iothreads"))) ?? 0);
}
