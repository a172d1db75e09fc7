// SPDX-License-Identifier: GPL-2.0-or-later
/** The values of --compat, for client and daemon: behave like this version where later ones contradict it. */
export const COMPAT_VERSIONS = ["0.1", "0.2", "0.3"] as const;
export type CompatVersion = typeof COMPAT_VERSIONS[number];
