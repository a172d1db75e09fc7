// SPDX-License-Identifier: GPL-2.0-or-later
/** The record of a VM's bitmaps. It is a mark in the definition, and so moves with the VM. */
import { markChange, readMark } from "../../../../domain_xml/marks.ts";
import { isUuid } from "../../../../model/uuid.ts";
import { parseIfJson } from "../../../../std/json.ts";
import * as z from "../../../../wire/zod.ts";
import type { Site } from "./site.ts";

const TrackingSchema = z.object({
  /** By the ID of each checkpoint and the key of each disk: the file in which its bitmap began. */
  checkpoints: z.record(z.string().refine(isUuid), z.record(z.string(), z.string())),
  /** Set while QEMU may be copying changes. */
  isStaging: z.boolean().optional(),
});
export type Tracking = z.DataOf<typeof TrackingSchema>;

export function bitmapOf(checkpoint: string): string {
  return `virtxd-replica-${checkpoint}`;
}

/** Undefined if the definition has no mark. A damaged mark has no checkpoints. */
export function readTracking(xml: string | undefined): Tracking | undefined {
  const text = readMark(xml, "replicated");
  if (text === undefined) return undefined;
  return TrackingSchema.safeParse(parseIfJson(text)).data ?? { checkpoints: {} };
}

/** Sets or removes the mark. Needs the VM's lock. */
export async function writeTracking(
  { hypervisor, vms }: Pick<Site, "hypervisor" | "vms">,
  vm: string,
  tracking: Tracking | undefined,
): Promise<void> {
  await hypervisor.setMetadata(vm, markChange("replicated", tracking && JSON.stringify(tracking)));
  await vms.refresh(vm);
}
