// SPDX-License-Identifier: GPL-2.0-or-later
/** What a cluster remembers of a VM that has left, so that a round trip changes nothing. */
import { bootDevices } from "../../../model/definition/boot_order.ts";
import { allDisks, type Disk, type Net, type Vmdef } from "../../../model/vm.ts";
import { isSameData } from "../../../std/json.ts";
import type { Settings } from "./settings.ts";

/** The parts of a VM that depend on the cluster, as they were when it left. */
export interface Departure extends Pick<Settings, "pools" | "networks"> {
  /** The ID of the remote. */
  readonly remote: string;
  /** The point that was made of the VM's own disks. It has this cluster's definition. */
  readonly point?: string | undefined;
  readonly disks: readonly Disk[];
  /** The pools of the disks, by their IDs. A host that lacks a pool cannot tell it from the path. */
  readonly diskPools: Readonly<Record<string, string>>;
  readonly nets: readonly Net[];
  /** Those of `nets` that need libvirt's own description; see MacvtapNic. */
  readonly macvtaps?: readonly Readonly<Record<"mac" | "device" | "xml", string>>[] | undefined;
  /** The IDs of its devices. */
  readonly bootOrder?: readonly string[] | undefined;
}

/** What decides which settings an arriving VM gets back. */
export interface Past {
  /** Undefined if it has never been here. */
  readonly departure: Departure | undefined;
  /** The remote's {@link omittedDevices}. Undefined if the VM went there under 0.4, which dropped more. */
  readonly omitted: readonly string[] | undefined;
}

export function devicesOf(def: Vmdef): Pick<Departure, "disks" | "nets" | "bootOrder"> {
  return { disks: allDisks(def), nets: def.nets, bootOrder: bootOrderById(def) };
}

/**
 * The IDs of the devices that were left out on arrival, or have lost their file or fixed address. Only these
 * are restored on the return: a CD that somebody has ejected meanwhile stays out.
 */
export function omittedDevices(sent: Vmdef, arrived: Vmdef): readonly string[] {
  const disks = allDisks(sent).filter(({ id, path }) => path && !withId(allDisks(arrived), id)?.path);
  const nets = sent.nets.filter(({ id, ip, extra_ips = [] }) => {
    const now = withId(arrived.nets, id);
    return now === undefined || ip && now.ip !== ip || extra_ips.some((one) => !now.extra_ips?.includes(one));
  });
  return [...disks, ...nets].flatMap(({ id }) => id ?? []);
}

export function wasOmitted({ omitted }: Past, { id = "" }: Disk | Net): boolean {
  return omitted?.includes(id) ?? true;
}

export function withId<Device extends Disk | Net>(
  devices: readonly Device[] | undefined,
  id: string | undefined,
): Device | undefined {
  return id === undefined ? undefined : devices?.find((device) => device.id === id);
}

/** A boot order names positions, which shift when devices are left out or come back. */
export function arrivingBootOrder(
  sent: Vmdef,
  arriving: Vmdef,
  departure: Departure | undefined,
): readonly string[] | undefined {
  const order = bootOrderById(sent);
  const sentDevices = [...bootDevices(sent).values()];
  const isUnchanged = isSameData(departure?.bootOrder?.filter((id) => withId(sentDevices, id)), order);
  const names = new Map(bootDevices(arriving).entries().map(([name, { id }]) => [id, name]));
  return (isUnchanged ? departure?.bootOrder : order)?.flatMap((id) => names.get(id) ?? []);
}

function bootOrderById(def: Vmdef): readonly string[] | undefined {
  const devices = bootDevices(def);
  return def.boot_order?.flatMap((name) => devices.get(name)?.id ?? []);
}
