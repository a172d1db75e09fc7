// SPDX-License-Identifier: GPL-2.0-or-later
/** A guest whose disk shows at which instant it was copied, and the reading of such a disk. */
import { DROP_STALE_CODE } from "../../../scripts/guest/boot_code.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";

/**
 * A boot sector that writes the next number and the time of day every two seconds, into slot (number mod
 * 256). After a boot it continues behind the highest number on its disk. In a restore drill, which it
 * recognises by the UUID, it powers off at once.
 */
const CODE = DROP_STALE_CODE +
  "31c08ed88ed0bc0070" + // xor ax, ax; mov ds, ax; mov ss, ax; mov sp, 7000h
  "ba1005b002ef42" + // mov dx, 510h; mov al, 2; out dx, ax; inc dx: fw_cfg selects the UUID
  "bf0080b90400f36c" + // mov di, 8000h; mov cx, 4; rep insb
  "66813e0080d2111000750a" + // cmp dword [8000h], "d2111000"; jne start
  "ba0406b80020eff4ebfd" + // mov dx, 604h; mov ax, 2000h; out dx, ax; off: hlt; jmp off
  "6631ed6631db" + // start: xor ebp, ebp; xor ebx, ebx
  "b442e83b00" + // find: mov ah, READ; call slot
  "663b2e00807305668b2e0080" + // cmp ebp, [8000h]; jae lower; mov ebp, [8000h]
  "fec375eb" + // lower: inc bl; jnz find
  "664566892e0080" + // again: inc ebp; mov [8000h], ebp
  "b402cd1a72fa" + // clock: mov ah, 2; int 1ah; jc clock
  "882e0480880e058088360680" + // mov [8004h], ch; mov [8005h], cl; mov [8006h], dh: in BCD
  "8a1e0080b443e80900" + // mov bl, [8000h]; mov ah, WRITE; call slot
  "b92400fbf4e2fcebd5" + // mov cx, 36; tick: sti; hlt; loop tick; jmp again
  "666083c31066c1e307" + // slot: pushad; add bx, 16; shl ebx, 7
  "666a006653666800800000666810000100" + // push the address packet: one sector, number ebx, at 8000h
  "89e6b000b280cd13" + // mov si, sp; mov al, 0; mov dl, 80h; int 13h
  "8d6410666172d7c3"; // lea sp, [si + 16]; popad; jc slot: again after an error; ret

const SLOTS = 256;
const SLOT_BYTES = 64 * 1024;
const FIRST_SLOT_OFFSET = 16 * SLOT_BYTES;
/** Data that never changes, so that it reaches a later copy only through that copy's bases. */
const STATIC_DATA = "-P 90 20M 4M";
export const SMALLEST_DISK_MIB = 24;
const DAY_MS = 86_400_000;

/** What the guest has written into a slot. An unused slot has the number 0. */
export interface Write {
  readonly number: number;
  /** Just before the write began, in UTC milliseconds. */
  readonly time: number;
}

/** Creates the guest's qcow2 disk. What it has beyond the smallest size is filled with data. */
export async function createClockDisk(host: LabHost, path: string, sizeMiB: number): Promise<void> {
  const sector = Uint8Array.fromHex(CODE.padEnd(2 * 510, "0") + "55aa");
  const script = `base64 --decode >/tmp/boot.bin
    mkdir -p "$(dirname "$0")"
    qemu-img create -q -f qcow2 "$0" ${sizeMiB}M
    qemu-io -f qcow2 -c 'write -q -s /tmp/boot.bin 0 512' -c 'write -q ${STATIC_DATA}' "$0"
    seq -f 'write -q -P 66 %.0fM 1M' ${SMALLEST_DISK_MIB} ${sizeMiB - 1} | qemu-io -f qcow2 -t unsafe "$0"`;
  await host.exec(["sh", "-ec", script, path], { stdin: sector.toBase64() });
}

const READ_COMMANDS = [
  "read -q -P 0x55 510 1",
  `read -q ${STATIC_DATA}`,
  ...Array.from({ length: SLOTS }, (_, slot) => FIRST_SLOT_OFFSET + slot * SLOT_BYTES)
    .flatMap((offset) => [`read -v ${offset} 8`, `read -q -P 0 ${offset + 8} ${SLOT_BYTES - 8}`]),
].flatMap((command) => ["-c", command]);

/**
 * Reads the slots of a disk with QEMU's own tool. The disk must have been written within the last day.
 * @throws if the image cannot be read, or differs outside the guest's writes
 */
export async function readSlots(host: LabHost, image: string): Promise<readonly Write[]> {
  const { code, stdout, stderr } = await host.run(["qemu-io", "-r", "-U", ...READ_COMMANDS, image]);
  const failure = /^.*failed.*/m.exec(stdout)?.[0];
  if (code !== 0 || failure !== undefined) throw new Error(failure ?? stderr.trim());
  return Array.from(stdout.matchAll(/^[\da-f]{8}: +((?:[\da-f]{2} ){8})/gm), ([, dump = ""]) => {
    const bytes = dump.split(" ");
    const [hours = 0, minutes = 0, seconds = 0] = bytes.slice(4, 7).map(Number);
    const today = new Date().setUTCHours(hours, minutes, seconds, 0);
    return {
      number: Number.parseInt(bytes.slice(0, 4).reverse().join(""), 16),
      time: today > Date.now() + 60_000 ? today - DAY_MS : today,
    };
  });
}

/**
 * Returns the last write of a disk, which must have all writes up to that one.
 * @throws if the slots are not those of one instant
 */
export function lastWriteOf(slots: readonly Write[]): Write {
  if (slots.length !== SLOTS) throw new Error(`it has ${slots.length} of ${SLOTS} slots`);
  const last = slots.reduce((latest, write) => write.number > latest.number ? write : latest);
  const missing = slots.flatMap(({ number }, slot) => {
    const expected = Math.max(0, last.number - (last.number - slot + SLOTS) % SLOTS);
    return number === expected ? [] : [`${number} instead of ${expected}`];
  });
  if (missing.length > 0) {
    throw new Error(`it has write ${last.number}, but ${missing.slice(0, 5).join(", ")}`);
  }
  return last;
}
