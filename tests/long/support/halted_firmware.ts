// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";

/** Octal 364 is the instruction HLT. */
const HALT = String.raw`for code in OVMF_CODE_4M.fd OVMF_CODE_4M.secboot.fd; do
  head -c $(stat -c %s /usr/share/OVMF/$code) /dev/zero | tr '\0' '\364' >/run/$code
  mount --bind /run/$code /usr/share/OVMF/$code
done`;

/**
 * From now on, the UEFI guests that these hosts start halt at their first instruction. They still have their
 * variables and TPM. An emulated boot of the real firmware takes 10 CPU seconds.
 */
export async function haltUefiGuests(hosts: readonly LabHost[]): Promise<void> {
  for (const host of hosts) await host.exec(["sh", "-ec", HALT]);
}
