// SPDX-License-Identifier: GPL-2.0-or-later

/**
 * Real-mode code, in hex, for the start of a boot sector that uses the disk. It rewrites the memory from
 * E0000h to EFFFFh with its own contents, and keeps DL.
 *
 * SeaBIOS has its stack there, on a page from which it has run code before. Until that code is overwritten,
 * an emulating QEMU takes a spin lock for each write to the page, both on the vCPU and on the thread that
 * completes a disk request. If the two share a core, each request burns 16 ms.
 */
export const DROP_STALE_CODE = "fafcb800e08ed88ec0" + // cli; cld; mov ax, e000h; mov ds, ax; mov es, ax
  "31f631ffb90080f3a5" + // xor si, si; xor di, di; mov cx, 8000h; rep movsw
  "8ed98ec1fb"; // mov ds, cx; mov es, cx; sti

/** Real-mode code, in hex, that loads sector 1 in place of the boot sector and runs it. */
export const CHAIN_TO_SECTOR_1 = "31c08ed0bc007c" + // xor ax, ax; mov ss, ax; mov sp, 7c00h
  "5050506a015068007c6a016a10" + // push the address packet: one sector, number 1, at 7c00h
  "89e69c5068007c" + // mov si, sp; pushf; push ax; push 7c00h: where the BIOS returns to
  "b44236ff2e4c00"; // mov ah, READ; jmp far [ss:4ch]: int 13h
