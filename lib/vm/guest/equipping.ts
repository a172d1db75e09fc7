// SPDX-License-Identifier: GPL-2.0-or-later
import { precautionsFor } from "../../domain_xml/checks/exposure.ts";
import { withSerialLog } from "../../domain_xml/devices/character_devices.ts";
import { withOwnScreenClosed } from "../../domain_xml/devices/screens.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { Equipment } from "../../host/equipment.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import { serialLogPath } from "../../model/paths.ts";
import type { OperationControl } from "../operations/operation_handle.ts";

/** Turns a definition into the XML of one start. */
type Adapt = (definition: string) => string;

/** What a start gets of its host. */
export interface Equipped {
  /** Undefined if the guest starts with the definition. */
  readonly adapt?: Adapt | undefined;
  /** The secret for cloud-init. */
  readonly vendorData?: string | undefined;
}

/**
 * Fetches the devices and the secret that a VM needs of this host.
 * @param what for messages: `start VM "web1"`
 * @throws VirtxError conflict
 */
export async function equip(
  { equipment, hypervisor }: { readonly equipment: Equipment; readonly hypervisor: Pick<Hypervisor, "kept"> },
  { uuid, xml }: DefinedDomain,
  what: MessageLike,
): Promise<Equipped> {
  const { mappings, cloud_init_secret: secret } = showDomain(uuid, xml).def;
  try {
    // A start with its own XML leaves that memory alone. A later one would resume it with changed disks.
    if (mappings && (await hypervisor.kept(uuid)).managedSave) {
      throw new VirtxError(
        "conflict",
        msg`it has mappings and a managed save image (virsh managedsave-remove)`,
      );
    }
    return {
      adapt: mappings && await equipment.mapping(mappings, uuid),
      vendorData: secret && await equipment.secret(secret),
    };
  } catch (error) {
    throw VirtxError.wrap(error, msg`Cannot ${what}`);
  }
}

/**
 * Gives a guest the log of its serial console, and a screen without a port. The definition stays as it is:
 * it moves between hosts, and so must name no file of this one.
 * @returns undefined if the guest continues from a saved memory, which has its own XML
 */
export async function equipConsoles(
  hypervisor: Pick<Hypervisor, "kept" | "driver">,
  uuid: string,
): Promise<Adapt | undefined> {
  if (hypervisor.driver !== "QEMU" || (await hypervisor.kept(uuid)).managedSave) return undefined;
  return (xml) => withSerialLog(withOwnScreenClosed(xml), serialLogPath(uuid));
}

/**
 * Keeps a guest from the defects of this host's QEMU. The definition stays as it is, because the next start
 * may be on another QEMU.
 * @returns undefined if nothing is needed, or if the guest continues from a saved memory
 */
export async function avoidDefects(
  hypervisor: Pick<Hypervisor, "kept" | "driver" | "hypervisorVersion">,
  { uuid, xml }: DefinedDomain,
  control: Pick<OperationControl, "warn">,
): Promise<Adapt | undefined> {
  if (hypervisor.driver !== "QEMU") return undefined;
  const precautions = precautionsFor({ xml, qemuVersion: await hypervisor.hypervisorVersion() });
  if (precautions.length === 0 || (await hypervisor.kept(uuid)).managedSave) return undefined;
  for (const { warning } of precautions) if (warning) control.warn(warning);
  return adaptingAll(...precautions.map(({ avoid }) => avoid));
}

/** Applies those that are given, one after the other. Undefined if none is. */
export function adaptingAll(...all: readonly (Adapt | undefined)[]): Adapt | undefined {
  const given = all.filter((adapt) => adapt !== undefined);
  return given.length === 0
    ? undefined
    : (definition) => given.reduce((xml, adapt) => adapt(xml), definition);
}
