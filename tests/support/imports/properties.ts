// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { isInvalid } from "../../../lib/model/error.ts";
import { Bundle } from "../../../lib/storage/formats/bundle.ts";
import { measureDisk } from "../../../lib/storage/formats/disks.ts";
import { probeImage } from "../../../lib/storage/formats/probe.ts";
import { Slice } from "../../../lib/storage/formats/slice.ts";
import { extractVma, readVmaHeader } from "../../../lib/storage/formats/vma.ts";
import { readOvf } from "../../../lib/vm/foreign/ovf.ts";
import { readProxmox } from "../../../lib/vm/foreign/proxmox.ts";
import { readVmx } from "../../../lib/vm/foreign/vmx.ts";
import { run } from "../run.ts";
import { TempDir } from "../temp_dir.ts";
import { APPLIANCE, PROXMOX, vma, VMX } from "./samples.ts";

type Runs = { readonly numRuns: number; readonly seed?: number };

function sliceOf(bytes: Uint8Array): Slice {
  const readStart = (_: string, length: number, at = 0) => {
    assert.ok(Number.isInteger(at) && at >= 0 && at + length <= bytes.length, "a read out of bounds");
    return Promise.resolve(new Uint8Array(bytes.subarray(at, at + length)));
  };
  return new Slice({ readStart }, "sample", "/sample", bytes.length);
}

/** Changes bytes near those that mean something. The parser must succeed, or refuse the input. */
async function survivesDamage(
  sample: Uint8Array,
  parse: (bytes: Buffer) => unknown,
  runs: Runs,
): Promise<void> {
  const places: number[] = [];
  for (let at = 0; at < sample.length; at++) if (sample[at] && sample[at] !== sample[at + 1]) places.push(at);
  const edit = fc.tuple(fc.nat(places.length - 1), fc.integer({ min: -7, max: 7 }), fc.nat(255));
  const property = fc.property(fc.array(edit, { minLength: 1, maxLength: 4 }), async (edits) => {
    const bytes = Buffer.from(sample);
    for (const [place, shift, value] of edits) bytes[(places[place] ?? 0) + shift] = value;
    try {
      await parse(bytes);
    } catch (error) {
      if (!isInvalid(error)) throw error;
    }
  });
  await fc.assert(property, runs);
}

async function extracted(archive: Buffer, size: number): Promise<Buffer> {
  const { read } = sliceOf(archive), disk = Buffer.alloc(size, 1);
  const write = (at: number, bytes: Uint8Array) =>
    Promise.resolve(disk.set(bytes.subarray(0, Math.max(0, size - at)), Math.min(at, size)));
  await extractVma(read, await readVmaHeader(read), new Map([["a", { write }]]));
  return disk;
}

/** Registers the properties of the import parsers as tests. */
export function testImportParsers(runs: Runs): void {
  Deno.test("a damaged OVF, VMX or Proxmox configuration is read or refused", async () => {
    await survivesDamage(Buffer.from(APPLIANCE), (bytes) => readOvf(`${bytes}`), runs);
    await survivesDamage(Buffer.from(VMX), (bytes) => readVmx(`${bytes}`), runs);
    await survivesDamage(Buffer.from(PROXMOX), (bytes) => readProxmox(`${bytes}`, ["drive-scsi0"]), runs);
  });

  Deno.test("the order of lines in a .vmx file does not matter", async () => {
    const lines = VMX.split("\n"), shuffled = fc.shuffledSubarray(lines, { minLength: lines.length });
    await fc.assert(
      fc.property(shuffled, (all) => assert.deepEqual(readVmx(all.join("\r\n")), readVmx(VMX))),
      runs,
    );
  });

  Deno.test("a VMA gives back its disk, and is refused wherever it is cut", async () => {
    const sectors = fc.integer({ min: 1, max: 900 });
    const property = fc.property(sectors, fc.array(fc.nat()), fc.nat(), async (count, marks, cut) => {
      const a = Buffer.alloc(512 * count);
      for (const at of marks) a[at % a.length] = at;
      const parts = vma("", { a }), whole = Buffer.concat(parts);
      assert.ok(a.equals(await extracted(whole, a.length)));
      for (const short of [whole.subarray(0, cut % whole.length), Buffer.concat(parts.slice(0, -1))]) {
        await assert.rejects(extracted(short, a.length), /truncated|not a Proxmox/);
      }
    });
    await fc.assert(property, runs);
    await survivesDamage(Buffer.concat(vma("", { a: Buffer.alloc(512, 1) })), (bytes) => {
      // A forger gets the checksums right.
      for (
        const [part, at] of [[bytes.subarray(0, 16_384), 32], [bytes.subarray(16_384, 16_896), 24]] as const
      ) {
        createHash("md5").update(part.fill(0, at, at + 16)).digest().copy(part, at);
      }
      return extracted(bytes, 512);
    }, runs);
  });

  Deno.test("an image with more tables than it has room for is refused", async () => {
    await using dir = await TempDir.create();
    await run("sh", "-ec", `cd ${dir.path}; for f in qcow2 vmdk; do qemu-img create -f $f $f 16G; done`);
    const qcow2 = Buffer.concat([await Deno.readFile(dir.at("qcow2"))], 5 << 16).fill(1, 79, 80); // dirty
    qcow2.fill("0000000000040000", 3 << 16, 4 << 16, "hex");
    const vmdk = Buffer.concat([(await Deno.readFile(dir.at("vmdk"))).subarray(0, 2_048)], 8_192);
    vmdk.fill("08000000", 2_048, 4_096, "hex").writeUInt32LE(4, 56);
    for (const image of [qcow2, vmdk]) await assert.rejects(probeImage(sliceOf(image)), /needs at least/);
  });

  Deno.test("an image that lacks data is refused, and damaged images and archives break no parser", async () => {
    await using dir = await TempDir.create();
    await Deno.writeFile(dir.at("data"), Buffer.alloc(1 << 20, 0x5a));
    const made = async (line: string) => {
      await run("sh", "-c", `cd ${dir.path} && ${line}`);
      return await Deno.readFile(dir.at("out"));
    };
    const formats = [
      "qcow2",
      "qcow2 -c",
      "qcow2 -o extended_l2=on",
      "vmdk",
      "vmdk -o subformat=streamOptimized",
    ];
    for (const format of [...formats, "vdi", "vpc -o force_size=on", "vhdx -o block_size=1M"]) {
      const image = await made(`qemu-img convert -O ${format} data out`);
      assert.equal((await probeImage(sliceOf(image))).bytes, 1 << 20, format);
      const cuts = fc.nat(image.findLastIndex(Boolean) - 512);
      const isRefused = (cut: number) =>
        assert.rejects(probeImage(sliceOf(image.subarray(0, cut))), { kind: "invalid" }, format);
      await fc.assert(fc.property(cuts, isRefused), runs);
      await survivesDamage(image, (bytes) => probeImage(sliceOf(bytes)), runs);
    }
    const archive = await made(
      "qemu-img create -f vmdk -o subformat=monolithicFlat a.vmdk 1k && tar cHf pax out a*",
    );
    await survivesDamage(archive, async (bytes) => {
      const bundle = await Bundle.ofArchive(sliceOf(bytes));
      if (bundle) await measureDisk(bundle, (await bundle.file("a.vmdk"))[0], {});
    }, runs);
  });
}
