// SPDX-License-Identifier: GPL-2.0-or-later
import { Lab, type LabOptions } from "../../../scripts/lab/lab.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { thisProcess } from "../../../scripts/lab/process_identity.ts";
import { silentProgress } from "../../../scripts/progress.ts";
import { keepCrashLogs } from "./crash_logs.ts";
import { certifier } from "./secured_hosts.ts";
import { cleanUpAtSigterm } from "./termination.ts";

/**
 * The `timeScale` for a test that waits for virtxd's polling or retries. Other tests do without it, because
 * frequent polling costs CPU time.
 */
export const FAST_POLLING = 0.2;

/**
 * A lab for one test: `await using lab = await TestLab.up({ hosts: 2 })`. It ends with the test, or when the
 * test run gets SIGTERM. At SIGINT, Deno's test runner ends at once. Then, as after SIGKILL, the next test
 * with a lab ends the old one.
 */
export class TestLab implements AsyncDisposable {
  readonly #termination = cleanUpAtSigterm(() => this[Symbol.asyncDispose]());

  private constructor(readonly lab: Lab) {}

  /**
   * @param o.certified whether the hosts have certificates of one cluster, so that the {@link LabDaemon} of
   *     each is a secured one. This takes less than `secure`, with which virtxd itself sets the hosts up.
   *     It is the default, unless the hosts are bare or `secure`. A test that switches it off says why
   */
  static async up(
    { certified, ...options }:
      & Omit<LabOptions, "name" | "progress" | "owner">
      & { readonly certified?: boolean },
  ): Promise<TestLab> {
    await Lab.downOrphans();
    const isCertified = certified ?? !(options.bare || options.secure);
    const certify = isCertified ? await certifier() : undefined;
    const prepare = async (host: LabHost) => {
      await certify?.(host);
      await options.prepare?.(host);
    };
    const name = `test-${crypto.randomUUID().slice(0, 8)}`;
    const owner = await thisProcess();
    // The lab's lock makes this wait until the start has ended.
    using _termination = cleanUpAtSigterm(() => Lab.down(name));
    try {
      return new TestLab(await Lab.up({ ...options, prepare, name, progress: silentProgress, owner }));
    } catch (error) {
      await Lab.down(name);
      throw error;
    }
  }

  get name(): string {
    return this.lab.name;
  }

  /** The n-th host, counted from 1. */
  host(n = 1): LabHost {
    return this.lab.host(`virt${n}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#termination[Symbol.dispose]();
    await keepCrashLogs(this.lab);
    await Lab.down(this.lab.name);
  }
}
