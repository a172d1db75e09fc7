// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../scripts/lab/until.ts";
import type { StockHost } from "./stock_host.ts";

/** Makes the lab's guest count, and report its devices and clocks. The arm64 guest counts by itself. */
export const COUNTING_USER_DATA = "#cloud-config\n# guest: run (cd /sys/devices/system; n=0; " +
  "read boot </proc/sys/kernel/random/boot_id; while :; do n=$((n+1)); read cpus <cpu/present; " +
  "read clocks <clocksource/clocksource0/available_clocksource; " +
  "echo $n $boot cpus=$cpus $(ls /sys/block /sys/class/net) $clocks | dd of=/dev/vdb conv=sync,fsync; " +
  "sleep 1; done) >/dev/null 2>&1 &\n";

const WRITE_TIMEOUT_MS = 10 * 60_000;
/** Each poll takes seconds of the emulated processor, which the guest needs. */
const POLL_MS = 6_000;

/**
 * A Linux guest that keeps overwriting its second disk with a line: a count, the ID of its boot, and what it
 * sees. Every method fails if the guest has booted again.
 */
export class CountingGuest {
  #bootId: string | undefined;

  private constructor(public on: StockHost, readonly name: string, readonly uuid: string) {}

  static async find(on: StockHost, name: string): Promise<CountingGuest> {
    return new CountingGuest(on, name, await on.virtx(`vm get ${name} -o template={uuid}`));
  }

  /** Waits for a new line that matches, and returns its count. */
  async writes(pattern: RegExp = /./): Promise<number> {
    let line = await this.#line();
    const before = countIn(line);
    const hasWritten = async (): Promise<number | undefined> => {
      line = await this.#line();
      return countIn(line) > before && pattern.test(line) ? countIn(line) : undefined;
    };
    return await until(`${this.name} to write ${pattern}`, hasWritten, WRITE_TIMEOUT_MS, POLL_MS)
      .catch((cause) => assert.fail(`${cause}. Its last line is: ${line}`));
  }

  /** Runs a command, after which the guest must still be writing. */
  async survives(command: string, pattern?: RegExp): Promise<void> {
    await this.on.virtx(command);
    await this.writes(pattern);
  }

  /** Makes a backup, which must have a line from the time that it took. */
  async backUp(): Promise<void> {
    const before = countIn(await this.#line());
    await this.on.virtx(`vm backup ${this.name}`);
    const after = await this.writes();
    const directory = `${this.on.scratch}/${crypto.randomUUID()}`;
    await this.on.virtx(`backup download ${this.name} ${directory}`);
    const saved = countIn(await Deno.readTextFile(`${directory}/disk1.raw`));
    assert.ok(before <= saved && saved <= after, `the backup has ${saved}, not ${before} to ${after}`);
  }

  /** The domain XML, as libvirt has it now. */
  async xml(): Promise<string> {
    return await this.on.must(`virsh dumpxml ${this.uuid}`);
  }

  /** Empty until the guest has booted. */
  async #line(): Promise<string> {
    const line = await this.on.must(`top=$(virsh domblklist ${this.uuid} | awk '$1 == "vdb" { print $2 }')
      qemu-img dd -U bs=512 count=1 if="$top" of=/run/line
      tr -d '\\0' </run/line`);
    const [, bootId] = line.split(" ");
    assert.equal(bootId, this.#bootId ??= bootId, "the guest has booted again, or has lost its data");
    return line;
  }
}

function countIn(line: string): number {
  return Number(/^\d+/.exec(line)?.[0] ?? 0);
}
