// SPDX-License-Identifier: GPL-2.0-or-later
/** The value of --compat, for client and daemon: behave like this version where later ones contradict it. */
export const COMPAT_VERSION = "0.1";
