// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";

/**
 * A boot sector that enables the ACPI power button, says on the serial console that it is up, 18 times a
 * second, and turns the machine off when the button was pressed. Its ports are those that SeaBIOS gives to
 * QEMU's power management.
 */
const CODE = "31c08ed88ed0bc007cfc" + // xor ax, ax; mov ds, ax; mov ss, ax; mov sp, 7c00h; cld
  "ba0206b80001ef" + // mov dx, 602h; mov ax, 100h; out dx, ax: the button is enabled
  "baf803be327c" + // again: mov dx, 3f8h; mov si, TEXT
  "acee84c075fa" + // next: lodsb; out dx, al; test al, al; jnz next
  "fbf4" + // sti; hlt: until the next tick of the clock
  "ba0006edf6c40174e9" + // mov dx, 600h; in ax, dx; test ah, 1; jz again
  "ba0406b80020eff4ebfd"; // mov dx, 604h; mov ax, 2000h; out dx, ax; off: hlt; jmp off
const TEXT = "\nguest up: small\n\0";

/**
 * Makes the disk of a guest that does nothing but obey the power button. It is up at once, while the lab's
 * usual guest takes an emulated processor ten seconds.
 */
export async function installButtonGuest(host: LabHost, path: string): Promise<void> {
  const sector = new Uint8Array(512);
  sector.set(Uint8Array.fromHex(CODE));
  sector.set(new TextEncoder().encode(TEXT), CODE.length / 2);
  sector.set([0x55, 0xaa], 510);
  const raw = `/tmp/${crypto.randomUUID()}.raw`;
  await host.exec(["sh", "-c", `base64 --decode >${raw}`], { stdin: sector.toBase64() });
  await host.exec(["truncate", "--size=32M", raw]);
  await host.exec(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, path]);
}
