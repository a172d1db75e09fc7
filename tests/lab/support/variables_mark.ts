// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";

/** The last bytes of Debian's OVMF_VARS_4M.fd, in the spare area, which the firmware leaves alone. */
const MARK_AT = 540_672 - 16;

/** Makes variables tell-tale, while no QEMU has them. */
export async function mark(host: LabHost, file: string, text: string): Promise<void> {
  const dd = ["dd", `of=${file}`, "bs=1", `seek=${MARK_AT}`, "conv=notrunc", "status=none"];
  await host.exec(dd, { stdin: text });
}

/** The text that {@link mark} has left in UEFI variables. */
export async function markOf(host: LabHost, file: string): Promise<string> {
  const { stdout } = await host.run(["dd", `if=${file}`, "bs=1", `skip=${MARK_AT}`, "status=none"]);
  return stdout.replace(/[\0\xff\ufffd]/g, "");
}
