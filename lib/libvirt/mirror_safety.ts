// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../diagnostics/log.ts";
import { hasDefect } from "../model/engine_defects.ts";
import { errorMessage } from "../model/error.ts";
import { versionNumber } from "../model/version_number.ts";
import { Libc } from "../posix/libc.ts";
import { installedAt, type QemuProcesses, runningQemu, versionAtStart } from "./running_qemu.ts";

/** Finds out which guests run on a QEMU without the defect `qemu_mirror_start`. */
export class MirrorSafety {
  /** The probe's results, by executable and the time of its installation. */
  readonly #results = new Map<string, Promise<boolean>>();

  constructor(private readonly processes: QemuProcesses, private readonly log: Logger) {}

  /**
   * Whether a guest may write while a mirror of its disk starts. False in any doubt.
   * @param xml of the running guest
   */
  async isProven(uuid: string, xml: string): Promise<boolean> {
    using libc = Libc.open();
    try {
      const qemu = await runningQemu({ uuid, xml }, this.processes, libc);
      if (qemu === undefined) return false;
      const installed = await installedAt(qemu.executable);
      if (installed <= qemu.started) return await this.#probe(qemu.executable, installed);
      // An update has replaced the guest's executable, so only its version is left to go by.
      const version = await versionAtStart(qemu);
      return version !== undefined && !hasDefect("qemu_mirror_start", versionNumber(version));
    } catch (error) {
      this.log.info("cannot test a guest's QEMU for lost writes", { vm: uuid, error: errorMessage(error) });
      return false;
    }
  }

  #probe(executable: string, installed: number): Promise<boolean> {
    const key = `${installed} ${executable}`;
    return this.#results.getOrInsertComputed(key, async () => {
      try {
        const { probeMirrorStart } = await import("./mirror_probe.ts");
        const isSafe = await probeMirrorStart(await Deno.realPath(executable));
        this.log.info("tested QEMU for lost writes at the start of a mirror", { executable, isSafe });
        return isSafe;
      } catch (error) {
        this.#results.delete(key);
        throw error;
      }
    });
  }
}
