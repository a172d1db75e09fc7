// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { type ChapPeer, USAGE_PREFIX } from "../storage/chap.ts";
import { peerText } from "./secret.ts";

/** The usage of libvirt's secret for a portal and a target. It is the same on all hosts. */
export function chapUsage(peer: ChapPeer): string {
  return USAGE_PREFIX + createHash("sha256").update(peerText(peer)).digest("hex").slice(0, 32);
}
