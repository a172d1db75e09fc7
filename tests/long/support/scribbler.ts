// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { MigrationState } from "../../../lib/model/enums.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { CliHost } from "../../lab/support/cli_host.ts";
import { Traveller } from "../../lab/support/migration_cluster.ts";

const MIB = 2 ** 20;
const FIRST_PAGE = 2 * MIB;
const PATIENCE_MS = 300_000;

/**
 * A boot sector that counts up in each page, rests, and starts over. It powers off if a page has missed a
 * count. Emulation does not enforce the segment limits of real mode.
 */
function bootSector(endBytes: number, restTicks: number): Uint8Array {
  const dword = (value: number) => [0, 8, 16, 24].map((shift) => value >>> shift & 0xff);
  const sector = new Uint8Array(512);
  sector.set([
    ...[0x31, 0xc0, 0x8e, 0xd8, 0xfb], // xor ax, ax; mov ds, ax; sti
    ...[0xb0, 0x02, 0xe6, 0x92], // out 0x92, 2 (A20)
    ...[0x66, 0x31, 0xdb], // xor ebx, ebx
    ...[0x66, 0xbf, ...dword(FIRST_PAGE)], // mov edi, FIRST_PAGE
    ...[0x67, 0x66, 0x89, 0x1f], // clear: mov [edi], ebx
    ...[0x66, 0x81, 0xc7, ...dword(4_096)], // add edi, 4096
    ...[0x66, 0x81, 0xff, ...dword(endBytes), 0x72, -20], // cmp edi, endBytes; jb clear
    ...[0x66, 0xbf, ...dword(FIRST_PAGE)], // sweep: mov edi, FIRST_PAGE
    ...[0x67, 0x66, 0x39, 0x1f, 0x75, 30], // page: cmp [edi], ebx; jne off
    ...[0x67, 0x66, 0xff, 0x07], // inc dword [edi]
    ...[0x66, 0x81, 0xc7, ...dword(4_096)], // add edi, 4096
    ...[0x66, 0x81, 0xff, ...dword(endBytes), 0x72, -26], // cmp edi, endBytes; jb page
    ...[0x66, 0x43], // inc ebx
    ...[0xb9, restTicks, 0, 0xf4, 0xe2, -3], // mov cx, restTicks; rest: hlt; loop rest
    ...[0xeb, -42], // jmp sweep
    ...[0xba, 0x04, 0x06, 0xb8, 0x00, 0x20, 0xef, 0xeb, -2], // off: out 0x604, 0x2000 (ACPI); jmp $
  ]);
  sector.set([0x55, 0xaa], 510);
  return sector;
}

/** A guest that keeps rewriting most of its memory, at little cost, and checks that nothing is lost. */
export class Scribbler extends Traveller {
  /**
   * Creates it on host 1.
   * @param o.restTicks the pause between two sweeps, in ticks of 55 ms
   */
  static async define(
    cli: CliHost,
    name: string,
    { memoryMiB, restTicks, flags = "" }: { memoryMiB: number; restTicks: number; flags?: string },
  ): Promise<Scribbler> {
    const image = `/vms/ds/${name}.raw`;
    const path = await cli.host.path(image);
    await Deno.writeFile(path, bootSector((memoryMiB - 16) * MIB, restTicks));
    await Deno.truncate(path, MIB);
    const vm = await cli.must(
      `virtx vm create --name ${name} --host virt1 --memory ${memoryMiB}MiB --disk path=${image} ${flags} -q`,
    );
    await cli.cluster.agreed();
    return new Scribbler(cli.cluster, vm.trim());
  }

  /** Checks that it is on that host alone, and finds its memory intact in two more sweeps. */
  async worksOn(n: number): Promise<void> {
    await this.restsOn(n);
    const sweeps = async () => {
      const monitor = ["virsh", "qemu-monitor-command", "--hmp", this.vm, `xp /1wu ${FIRST_PAGE}`];
      return Number((await this.cluster.host(n).exec(monitor)).split(":")[1]);
    };
    const before = await sweeps();
    await until("the guest to go on", async () => await sweeps() > before + 2 || undefined, PATIENCE_MS, 500);
  }

  /** Lets its migration away from a host end, by allowing a long pause. */
  async letGo(from: number): Promise<void> {
    await this.cluster.host(from).exec(["virsh", "migrate-setmaxdowntime", this.vm, "120000"]);
  }

  /** Waits until its migration has completed, and checks the guest. */
  async arrivesOn(n: number): Promise<void> {
    const { state, reason } = await this.ended(n, PATIENCE_MS);
    assert.deepEqual([state, reason], [MigrationState.completed, ""]);
    await this.worksOn(n);
  }
}
