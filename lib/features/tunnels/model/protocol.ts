// SPDX-License-Identifier: GPL-2.0-or-later
import type { ConsoleKind } from "../../../http/console_protocol.ts";

/** OpenSSH's own window, so the tunnel adds no limit on a slow link. */
const WINDOW_BYTES = 2 * 1024 * 1024;

export const PORT_MAX = 65_535;

export const TUNNEL: ConsoleKind = {
  name: "tunnel",
  protocols: ["tunnel.virtx"],
  tellsTaken: true,
  isTcp: true,
  outputWindow: WINDOW_BYTES,
  inputWindow: WINDOW_BYTES,
};

/** How much is read from a socket at a time. */
export const CHUNK_BYTES = 512 * 1024;
