// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { ServingGuest } from "./serving_guest.ts";

/** A loop in a guest that writes the number of each sector into it, one after the other. */
export class Writer {
  private constructor(readonly guest: ServingGuest, readonly device: string) {}

  static async start(guest: ServingGuest, device: string): Promise<Writer> {
    const write = `printf '%0511d\\n' $n | dd of=${device} seek=$n conv=fsync`;
    const loop =
      `n=0; until [ -f /run/stop ]; do ${write} && n=$((n+1)); usleep 50000; done; echo $n > /run/n`;
    await guest.run(
      `rm -rf /run/stop /run/n /run/writing; dd if=/dev/zero of=${device} bs=1M count=8 conv=fsync`,
    );
    // The console swallows backslashes, and a line may be run twice.
    await guest.run(`echo ${btoa(loop)} | base64 -d > /run/writer`);
    await guest.run("(mkdir /run/writing && sh /run/writer) > /dev/null 2>&1 &");
    await guest.shows(`head -c 512 ${device} | tr -d '[:cntrl:]' | wc -c`, /^511$/);
    return new Writer(guest, device);
  }

  /** Ends the loop, and asserts that the disk has every write that the guest saw succeed. */
  async stopAndCheck(): Promise<void> {
    const { guest, device } = this;
    await guest.shows("touch /run/stop; cat /run/n", /^\d+$/);
    const count = Number(await guest.run("cat /run/n"));
    const read = `echo 3 > /proc/sys/vm/drop_caches; head -c ${512 * count} ${device}`;
    assert.equal(
      await guest.run(`${read} | awk '$0 == sprintf("%0511d", NR - 1) ""' | wc -l`),
      String(count),
    );
  }
}
