// SPDX-License-Identifier: GPL-2.0-or-later
import { DROP_STALE_CODE } from "../../../scripts/guest/boot_code.ts";
import { until } from "../../../scripts/lab/until.ts";

/**
 * A guest that notices a second writer on its disk. It takes a random id, and about four times a second
 * writes a marker to sector 1: its id, the next number of a sequence, and how many guests have started.
 * Before each write it reads the marker back. If the id is not its own any more, it copies that marker to
 * sector 2, which nothing clears. So a guest that follows another one leaves no trace there, and two at once
 * do. The firmware polls the disk, so each write takes CPU time.
 */
const CODE = DROP_STALE_CODE +
  "31c08ed88ed0bc0070" + // xor ax, ax; mov ds, ax; mov ss, ax; mov sp, 7000h: below the page with the code
  "0f316689c5" + // rdtsc; mov ebp, eax: the id
  "b442e82e0066ff060880" + // mov ah, READ; call marker; inc dword [STARTS]
  "66892e008066ff060480" + // again: mov [ID], ebp; inc dword [SEQUENCE]
  "b443e81a00fbf4f4f4f4" + // mov ah, WRITE; call marker; sti; 4 times hlt: until the next tick of the clock
  "b442e8100066392e008074e0" + // mov ah, READ; call marker; cmp [ID], ebp; je again
  "b443b102e80400ebd7" + // mov ah, WRITE; mov cl, 2; call sector; jmp again
  "b101" + // marker: mov cl, 1
  "6660660fb6c9" + // sector: pushad; movzx ecx, cl
  "666a006651666800800000666810000100" + // push the address packet: one sector, number ecx, at 8000h
  "89e6b000b280cd13" + // mov si, sp; mov al, 0; mov dl, 80h; int 13h
  "8d6410666172dac3"; // lea sp, [si + 16]; popad; jc sector: again after an error; ret
const SECTOR = 512;

/** What the guests have written. All are 0 on a new disk. */
export interface Marker {
  /** The id of the guest that wrote last. */
  readonly writer: number;
  readonly sequence: number;
  /** How many guests have begun to write. */
  readonly starts: number;
}

/** The raw disk of such guests, as a file of the machine: an image, or what is behind a LUN. */
export class WriterDisk {
  private constructor(readonly file: string, private readonly offset: number) {}

  /**
   * Writes the guest and empty markers to a file, which gets at least 8 MiB.
   * @param offset where the disk begins in the file, in bytes
   */
  static async install(path: string, offset = 0): Promise<WriterDisk> {
    const sectors = new Uint8Array(3 * SECTOR);
    sectors.set(Uint8Array.fromHex(CODE));
    sectors.set([0x55, 0xaa], SECTOR - 2);
    using file = await Deno.open(path, { write: true, create: true });
    if ((await file.stat()).size < 8 << 20) await file.truncate(8 << 20);
    await file.seek(offset, Deno.SeekMode.Start);
    await file.write(sectors);
    await file.sync();
    return new WriterDisk(path, offset);
  }

  async marker(): Promise<Marker> {
    return await this.#read(1);
  }

  /** The marker of another guest that a guest has found while it was writing. Undefined if none ever has. */
  async secondWriter(): Promise<Marker | undefined> {
    const found = await this.#read(2);
    return found.sequence === 0 ? undefined : found;
  }

  /**
   * Waits until a guest that started after a marker was read has written several times, which gives it the
   * chance to notice another one.
   */
  async writtenSince(before: Marker, timeoutMs = 120_000): Promise<Marker> {
    let first: Marker | undefined;
    return await until(`a new guest to write to ${this.file}`, async () => {
      const now = await this.marker();
      if (now.starts > before.starts) first ??= now;
      return first && now.sequence >= first.sequence + 4 ? now : undefined;
    }, timeoutMs);
  }

  async #read(sector: number): Promise<Marker> {
    using file = await Deno.open(this.file);
    await file.seek(this.offset + sector * SECTOR, Deno.SeekMode.Start);
    const words = new Uint32Array(3);
    await file.read(new Uint8Array(words.buffer));
    const [writer = 0, sequence = 0, starts = 0] = words;
    return { writer, sequence, starts };
  }
}
