// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Node's modules for networks, loaded at their first use. They take time at the start and more than a MiB of
 * memory, and a host without certificates needs none of them.
 */
import { getBuiltinModule } from "node:process";

/** The module node:net. */
export const nodeNet = () => getBuiltinModule("node:net");

/** The module node:tls. */
export const nodeTls = () => getBuiltinModule("node:tls");

/** The module node:https. */
export const nodeHttps = () => getBuiltinModule("node:https");

/** isIP of node:net: 4 or 6 for an IP address of that version, and 0 for any other text. */
export function isIP(text: string): number {
  return nodeNet().isIP(text);
}
