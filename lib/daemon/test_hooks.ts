// SPDX-License-Identifier: GPL-2.0-or-later
import type { FaultHook } from "../std/fault.ts";
import type { Logger } from "../diagnostics/log.ts";

/** Environment variables for tests. They are not settings, and are never set in production. */
export interface TestHooks {
  /** VIRTX_TEST_ROOT: a directory that replaces /vms and all other directories of the daemon. */
  readonly root: string | undefined;
  /**
   * VIRTX_TEST_STOP_AT: the fault point at which to halt until SIGCONT, so that the test can kill the process
   * there or let others continue first. "point:2" means the second time, and "*:2" the second
   * point of any name. "@/path" is a file with the point, which can be written, changed and removed while
   * virtxd runs.
   */
  readonly stopAt: string | undefined;
  /** VIRTX_TEST_DEFECT: raises an uncaught error at the "start" or at each "SIGUSR2". */
  readonly defect: string | undefined;
  /** VIRTX_TEST_TIME_SCALE: the factor for polling and retry periods, see lib/std/time_scale.ts. */
  readonly timeScale: number;
  /** VIRTX_TEST_REKEY_RECORDS: after how many records a patched GnuTLS renews its keys. */
  readonly rekeyRecords?: number | undefined;
}

export function testHooks(env: { get(name: string): string | undefined }): TestHooks {
  return {
    root: env.get("VIRTX_TEST_ROOT"),
    stopAt: env.get("VIRTX_TEST_STOP_AT"),
    defect: env.get("VIRTX_TEST_DEFECT"),
    timeScale: Number(env.get("VIRTX_TEST_TIME_SCALE") ?? 1),
    rekeyRecords: Number(env.get("VIRTX_TEST_REKEY_RECORDS")) || undefined,
  };
}

/** Raises the errors of the hook until the result is disposed. */
export function raiseOnDemand({ defect }: TestHooks): Disposable {
  const error = () => new TypeError("a defect for a test");
  const raise = () => Promise.withResolvers().reject(error());
  if (defect === "start") {
    queueMicrotask(() => {
      throw error();
    });
  }
  if (defect !== "SIGUSR2") return { [Symbol.dispose]() {} };
  Deno.addSignalListener(defect, raise);
  return { [Symbol.dispose]: () => Deno.removeSignalListener(defect, raise) };
}

/** Returns a hook that halts at the chosen fault point and logs that, or undefined if none is chosen. */
export function haltingFault({ stopAt }: TestHooks, log: Pick<Logger, "warn">): FaultHook | undefined {
  if (stopAt === undefined) return undefined;
  let chosen = "", left = 0;
  return (point) => {
    const now = stopAt.startsWith("@") ? readIfThere(stopAt.slice(1)) : stopAt;
    const [wanted, times = "1"] = now.split(":");
    if (now !== chosen) [chosen, left] = [now, Number(times)];
    if ((point !== wanted && wanted !== "*") || --left !== 0) return;
    log.warn("halted at a fault point", { point });
    const { promise, resolve } = Promise.withResolvers<void>();
    Deno.addSignalListener("SIGCONT", () => resolve());
    return promise;
  };
}

function readIfThere(path: string): string {
  try {
    return Deno.readTextFileSync(path).trim();
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return "";
    throw error;
  }
}
