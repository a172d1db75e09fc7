// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";

/**
 * The event log of OVMF_VARS_4M.fd, which the firmware never uses. The spare area would not do: the firmware
 * erases that while it compacts its variables.
 */
const MARK_AT = 0x40000;
const MARK_BYTES = 16;

/** Makes variables tell-tale, while no QEMU has them. */
export async function mark(host: LabHost, file: string, text: string): Promise<void> {
  const dd = ["dd", `of=${file}`, "bs=1", `seek=${MARK_AT}`, "conv=notrunc", "status=none"];
  await host.exec(dd, { stdin: text });
}

/** The text that {@link mark} has left in UEFI variables. */
export async function markOf(host: LabHost, file: string): Promise<string> {
  const dd = ["dd", `if=${file}`, "bs=1", `skip=${MARK_AT}`, `count=${MARK_BYTES}`, "status=none"];
  const { stdout } = await host.run(dd);
  return stdout.replace(/[\0\xff\ufffd]/g, "");
}
