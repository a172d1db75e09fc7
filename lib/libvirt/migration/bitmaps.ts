// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Keeps the dirty bitmaps of backups and replicas whole through live migrations.
 *
 * On shared storage, the source's QEMU stores each bitmap in its image at the handover, and the target's
 * loads it from there. libvirt from 12.1 also sends the bitmaps that the image does not list yet, and older
 * versions send those of copied disks. That goes wrong in two ways:
 *
 * - For a disk with a backing file, libvirt sends a temporary copy. The original is still stored, so the
 *   target gets the name twice and cannot open the disk. In post-copy, that loses the guest.
 * - QEMU no longer stores a bitmap that it has begun to send, even if the migration is aborted. After a later
 *   snapshot and restart, the rest of that bitmap would look complete.
 *
 * libvirt's API has no remedy for either, so this uses QMP. It does the same on all versions, because
 * distributions backport that change.
 */
import * as z from "zod";
import { disksIn, targetOf } from "../../domain_xml/devices/disks.ts";
import { attribute, child } from "../../domain_xml/xml/element.ts";
import { VirtxError } from "../../model/error.ts";
import type { Domain } from "../bindings/domain.ts";
import { qmp } from "../bindings/qmp.ts";

/** These prefixes name temporary bitmaps that record what is to be undone, so any process can finish it. */
const HIDDEN = "virtxd-hidden:";
const RENEWED = "virtxd-renewed:";
/** The coarsest granularity, for bitmaps that only exist for their name. */
const MARKER_GRANULARITY = 2 ** 30;

const Bitmap = z.object({
  name: z.string().default(""),
  granularity: z.number(),
  recording: z.boolean(),
  persistent: z.boolean(),
  busy: z.boolean(),
  inconsistent: z.boolean().optional(),
});
type Bitmap = z.infer<typeof Bitmap>;

const StoredBitmaps = z.object({ bitmaps: z.array(z.object({ name: z.string() })).optional() });

/** QMP's BlockDeviceInfo. */
const BlockNode = z.object({
  "node-name": z.string(),
  "dirty-bitmaps": z.array(Bitmap).default([]),
  image: z.object({ "format-specific": z.object({ data: StoredBitmaps }).optional() }),
});
export type BlockNode = z.infer<typeof BlockNode>;

/** QMP's TransactionAction. */
export interface BitmapAction {
  readonly type: string;
  readonly data: object;
}

/** A qcow2 disk of a guest, with libvirt's indexes of its top image and of that image's backing file. */
export interface IndexedDisk {
  readonly target: string;
  readonly top: string;
  readonly backing: string | undefined;
}

/**
 * Keeps libvirt from sending the bitmaps of disks that have a backing file, so they only move in the image.
 * If the guest stays, {@link restoreBitmaps} must follow.
 * @param copied the targets of the disks that the migration copies. Their bitmaps have to be sent
 */
export async function hideBitmaps(domain: Domain, copied: readonly string[]): Promise<void> {
  const disks = qcow2Disks(await domain.liveXml())
    .filter(({ target, backing }) => backing !== undefined && !copied.includes(target));
  if (disks.length === 0) return;
  await transact(domain, hidingActions(disks, await blockNodes(domain)));
}

/** Undoes what {@link hideBitmaps} and a failed migration have done to the bitmaps. May be repeated. */
export async function restoreBitmaps(domain: Domain): Promise<void> {
  const disks = qcow2Disks(await domain.liveXml());
  if (disks.length === 0) return;
  const nodes = await blockNodes(domain);
  await transact(domain, [...revealingActions(nodes), ...removalActions(disks, nodes)]);
  // A name only becomes free at the end of the transaction that removes its bitmap.
  await transact(domain, renewalActions(await blockNodes(domain)));
}

/** The disks that can have persistent bitmaps. Only the XML of a running guest has indexes. */
export function qcow2Disks(liveXml: string): readonly IndexedDisk[] {
  return disksIn(liveXml).flatMap((disk) => {
    const top = attribute(child(disk, "source"), "index");
    if (top === undefined || attribute(child(disk, "driver"), "type") !== "qcow2") return [];
    return { target: targetOf(disk), top, backing: attribute(child(disk, "backingStore"), "index") };
  });
}

/**
 * libvirt only offers a bitmap if all its parts in the chain are persistent and recording
 * (qemuBlockBitmapChainIsValid). So the backing image gets a part that is not. That image is read-only: it
 * misses no write, and its file does not change.
 */
export function hidingActions(disks: readonly IndexedDisk[], nodes: readonly BlockNode[]): BitmapAction[] {
  return disks.flatMap(({ top, backing }) => {
    if (backing === undefined) return [];
    const below = nodeAt(nodes, backing);
    const node = below["node-name"];
    return nodeAt(nodes, top)["dirty-bitmaps"].filter(isUsable).flatMap(({ name }) => {
      const part = bitmapIn(below, name);
      if (part !== undefined && !isUsable(part)) return [];
      const hide = part ? action("disable", { node, name }) : addMarker(node, name);
      return bitmapIn(below, HIDDEN + name) ? [hide] : [hide, addMarker(node, HIDDEN + name)];
    });
  });
}

/** The reverse of {@link hidingActions}. */
export function revealingActions(nodes: readonly BlockNode[]): BitmapAction[] {
  return nodes.flatMap((image) =>
    markedIn(image, HIDDEN).flatMap(({ name }) => {
      const node = image["node-name"];
      const part = bitmapIn(image, name);
      const reveal = part ? [action(part.persistent ? "enable" : "remove", { node, name })] : [];
      return [...reveal, action("remove", { node, name: HIDDEN + name })];
    })
  );
}

/**
 * Replaces each bitmap that libvirt may have begun to send by a temporary copy, which goes on recording.
 * Those that the image lists are left alone: removing one writes to the image, which may be inactive now.
 */
export function removalActions(disks: readonly IndexedDisk[], nodes: readonly BlockNode[]): BitmapAction[] {
  return disks.flatMap(({ top }) => {
    const image = nodeAt(nodes, top);
    const node = image["node-name"];
    const stored = image.image["format-specific"]?.data.bitmaps?.map(({ name }) => name) ?? [];
    return image["dirty-bitmaps"].filter((bitmap) => isUsable(bitmap) && !stored.includes(bitmap.name))
      .flatMap(({ name, granularity }) => move(node, name, { name: RENEWED + name, granularity }));
  });
}

/** Turns the copies of {@link removalActions} into new persistent bitmaps, which QEMU stores again. */
export function renewalActions(nodes: readonly BlockNode[]): BitmapAction[] {
  return nodes.flatMap((image) =>
    markedIn(image, RENEWED).flatMap(({ name, granularity }) =>
      move(image["node-name"], RENEWED + name, { name, granularity, persistent: true })
    )
  );
}

function move(
  node: string,
  from: string,
  to: { readonly name: string; readonly granularity: number; readonly persistent?: boolean },
): BitmapAction[] {
  return [
    action("add", { node, ...to }),
    action("merge", { node, target: to.name, bitmaps: [from] }),
    action("remove", { node, name: from }),
  ];
}

function addMarker(node: string, name: string): BitmapAction {
  return action("add", { node, name, disabled: true, granularity: MARKER_GRANULARITY });
}

function action(verb: string, data: object): BitmapAction {
  return { type: `block-dirty-bitmap-${verb}`, data };
}

function isUsable({ persistent, recording, busy, inconsistent }: Bitmap): boolean {
  return persistent && recording && !busy && !inconsistent;
}

function bitmapIn(image: BlockNode, name: string): Bitmap | undefined {
  return image["dirty-bitmaps"].find((bitmap) => bitmap.name === name);
}

/** The bitmaps whose names have this prefix, without it. */
function markedIn(image: BlockNode, prefix: string): readonly Bitmap[] {
  return image["dirty-bitmaps"].filter(({ name }) => name.startsWith(prefix))
    .map((bitmap) => ({ ...bitmap, name: bitmap.name.slice(prefix.length) }));
}

/** The node in which libvirt looks for an image's bitmaps. A raw image may have no format node. */
function nodeAt(nodes: readonly BlockNode[], index: string): BlockNode {
  for (const layer of ["format", "slice-sto", "storage"]) {
    const found = nodes.find((node) => node["node-name"] === `libvirt-${index}-${layer}`);
    if (found !== undefined) return found;
  }
  throw new VirtxError("refused", `QEMU has no block node for libvirt's image ${index}`);
}

async function blockNodes(domain: Domain): Promise<readonly BlockNode[]> {
  const nodes = z.array(BlockNode).safeParse(await qmp(domain, "query-named-block-nodes", { flat: true }));
  if (!nodes.success) throw new VirtxError("refused", "QEMU's list of block nodes is unreadable");
  return nodes.data;
}

async function transact(domain: Domain, actions: readonly BitmapAction[]): Promise<void> {
  if (actions.length > 0) await qmp(domain, "transaction", { actions });
}
