// SPDX-License-Identifier: GPL-2.0-or-later
/** A {@link NumberingGuest} with a disk on each bus, which also flushes and trims; see trimming_guest.c. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { must } from "../../../scripts/command.ts";
import { IS_MODULAR } from "../../../scripts/lab/packaging.ts";
import type { CliHost } from "./cli_host.ts";
import { NumberingGuest } from "./numbering_guest.ts";

const SOURCE = fileURLToPath(new URL("trimming_guest.c", import.meta.url));
const LOAD_ADDRESS = 0x10000;
const SIZE_MIB = 1_100;

/** Loads the 127 sectors behind it, and enters long mode. The 32-bit entry point and its selector follow. */
const BOOT_CODE = "31c08ed88ec08ed0bc007c" + // xor ax, ax; mov ds, es and ss, ax; mov sp, 7c00h
  "666a00666a01666800000010666810007f00" + // push the address packet: from sector 1 to 1000h:0
  "89e6b442cd13" + // mov si, sp; mov ah, READ; int 13h
  "fafcbf001089f931c0f3ab" + // cli; clear two page tables at 1000h
  "c70600100320c60600208366c7061820830000c0" + // map the first and the fourth GiB
  "66b8001000000f22d8b820000f22e0" + // cr3 = 1000h; cr4 = PAE
  "66b9800000c00f3280cc010f30" + // EFER |= LME
  "66c7060c06009a200066c706080600000000" + // a 64-bit code segment at 608h
  "6668000600006a0f89e60f0114" + // lgdt
  "66b8110000800f22c066ea"; // cr0 = PG | PE; jmp far

/** The modular stack has no LSI controller, so another SCSI disk takes its place there. */
export const LSI = IS_MODULAR ? "virtio-scsi" : "scsi";
export const BUSES = ["virtio-blk", "virtio-scsi", LSI, "sata", "ide"] as const;
export type Bus = typeof BUSES[number];

/** The first 64 KiB of its boot disk. */
async function bootImage(): Promise<Uint8Array> {
  const file = await Deno.makeTempFile();
  const layout = [`-Wl,-Ttext=${LOAD_ADDRESS.toString(16)}`, "-Wl,-section-alignment=0x1000"];
  await must(["tcc", "-nostdlib", "-static", ...layout, "-o", file, SOURCE]);
  const elf = await Deno.readFile(file);
  await Deno.remove(file);
  const header = new DataView(elf.buffer);
  const image = new Uint8Array(64 * 1024);
  image.set([...Uint8Array.fromHex(BOOT_CODE), ...elf.subarray(24, 28), 8, 0]);
  image.set([0x55, 0xaa], 510);
  for (let index = 0; index < header.getUint16(56, true); index++) {
    const field = (offset: number) =>
      header.getUint32(header.getUint32(32, true) + 56 * index + offset, true);
    const isLoaded = field(0) === 1 && field(16) >= LOAD_ADDRESS;
    if (isLoaded) image.set(elf.subarray(field(8), field(8) + field(32)), 512 + field(16) - LOAD_ADDRESS);
  }
  return image;
}

/** Creates the VM, which is off. Its disks are /vms/ds/NAME-POSITION.qcow2, and all have `discard`. */
export async function createTrimmingGuest(
  desk: CliHost,
  name: string,
  buses: readonly Bus[] = BUSES,
): Promise<NumberingGuest> {
  await Deno.writeFile(await desk.host.path("/tmp/trimming_guest.bin"), await bootImage());
  const paths = buses.map((_, position) => `/vms/ds/${name}-${position}.qcow2`);
  const flags = buses.map((bus, at) => `--disk path=${paths[at]},man=managed,bus=${bus},discard=yes`);
  const created = await desk.must(`set -e
    for path in ${paths.join(" ")}; do qemu-img create -q -f qcow2 $path ${SIZE_MIB}M; done
    qemu-io -c 'write -q -s /tmp/trimming_guest.bin 0 64k' ${paths[0]}
    virtx vm create -q --name ${name} --host ${desk.host.name} --memory 64MiB --cpu-model maximum \
      ${flags.join(" ")}`);
  const uuid = created.trim();
  const targets = (await desk.must(`virsh -q domblklist ${uuid} | awk '/qcow2/ { print $1 }'`)).trim();
  return new NumberingGuest(desk, name, uuid, SIZE_MIB, targets.split("\n"));
}

/** Requires that the guest uses all its disks. Counts those that it trims, and its failed requests. */
export async function countersOf(
  { desk, uuid, targets }: NumberingGuest,
): Promise<{ readonly trimmed: number; readonly failed: number }> {
  const answer = await desk.must(`virsh qemu-monitor-command ${uuid} --hmp 'xp /3wu 0x9004'`);
  const [found, trimmed = NaN, failed = NaN] = answer.split(":")[1]?.trim().split(/\s+/).map(Number) ?? [];
  assert.equal(found, targets.length, "the disks that the guest has found");
  return { trimmed, failed };
}

/** Has the guest send no requests until this is disposed. Its VM goes on running. See `holdIfAsked`. */
export async function holdRequests({ desk, uuid }: NumberingGuest): Promise<AsyncDisposable> {
  const monitor = (command: string): string => `virsh qemu-monitor-command ${uuid} --hmp '${command}'`;
  await desk.must(monitor("o /b 0x81 0x5a"));
  await desk.shows(monitor("i /b 0x81"), /= 0x5b/);
  return { [Symbol.asyncDispose]: async () => void await desk.must(monitor("o /b 0x81 0")) };
}
