// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Keeps libvirt from crashing a guest whose disk is being pulled (`qemu_stream_query`).
 *
 * Between the end of a pull and its dismissal, `query-named-block-nodes` crashes QEMU. libvirt sends that
 * command for any program that reads disk statistics, and no API holds those programs off. But it first sends
 * `query-blockstats`, and gives up if a name occurs twice in the answer. So for the time of the pull, QEMU
 * gets an unused drive without data whose ID and node have the same name. It stays if virtxd dies.
 *
 * libvirt 12.8 accepts the duplicate. There, only virtxd itself holds back, and the VM counts as exposed.
 */
import * as z from "zod";
import { disksIn, targetOf } from "../domain_xml/devices/disks.ts";
import { attribute, child } from "../domain_xml/xml/element.ts";
import { hasDefect } from "../model/engine_defects.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import type { Domain } from "./bindings/domain.ts";
import { qmp } from "./bindings/qmp.ts";
import { guestQemuVersion } from "./running_qemu.ts";

/** libvirt logs it for each query that fails. */
const NODE = "virtxd-copies-a-disk";
/** libvirt strips this prefix, and QEMU allows no drive with the very name of a node. */
const DRIVE = `drive-${NODE}`;

const Drives = z.array(z.object({
  device: z.string(),
  qdev: z.string().optional(),
  inserted: z.object({ image: z.object({ "virtual-size": z.number() }) }).optional(),
}));

/** Returns false, and does nothing, if the guest's QEMU lacks the defect. */
export async function blockStatistics(domain: Domain): Promise<boolean> {
  if (!await mayHaveDefect(domain)) return false;
  if (await isBlocked(domain)) return true;
  const drive = `if=none,id=${DRIVE},node-name=${NODE},driver=null-co,readonly=on`;
  const answer = await humanCommand(domain, `drive_add 0 ${drive}`);
  if (!await isBlocked(domain)) throw new VirtxError("refused", `QEMU refuses drive_add: ${answer}`);
  return true;
}

export async function unblockStatistics(domain: Domain): Promise<void> {
  if (!await mayHaveDefect(domain) || !await isBlocked(domain)) return;
  const answer = await humanCommand(domain, `drive_del ${DRIVE}`);
  if (await isBlocked(domain)) throw new VirtxError("refused", `QEMU refuses drive_del: ${answer}`);
}

/** The size in bytes that a guest sees of a disk, such as "vda", also while its statistics are blocked. */
export async function capacityOf(domain: Domain, disk: string): Promise<number> {
  try {
    return (await domain.blockInfo(disk)).capacity;
  } catch (error) {
    if (!errorMessage(error).includes(NODE)) throw error;
    const device = disksIn(await domain.liveXml()).find((one) => targetOf(one) === disk);
    const alias = attribute(child(device, "alias"), "name");
    // A virtio-blk disk has a path with its alias, and other disks have only the alias.
    const drive = (await drives(domain)).find(({ qdev }) => alias && qdev?.split("/").includes(alias));
    if (drive?.inserted === undefined) throw error;
    return drive.inserted.image["virtual-size"];
  }
}

async function mayHaveDefect(domain: Domain): Promise<boolean> {
  const version = await guestQemuVersion(await domain.liveXml());
  return version === undefined || hasDefect("qemu_stream_query", version);
}

async function isBlocked(domain: Domain): Promise<boolean> {
  return (await drives(domain)).some(({ device }) => device === DRIVE);
}

/** This query only visits the nodes that drives use, so it is safe at the end of a pull. */
async function drives(domain: Domain): Promise<z.infer<typeof Drives>> {
  const parsed = Drives.safeParse(await qmp(domain, "query-block", {}));
  if (!parsed.success) throw new VirtxError("refused", "QEMU's list of drives is unreadable");
  return parsed.data;
}

/** Only the human monitor makes a drive without a device. It reports errors as plain text. */
async function humanCommand(domain: Domain, line: string): Promise<string> {
  return String(await qmp(domain, "human-monitor-command", { "command-line": line })).trim();
}
