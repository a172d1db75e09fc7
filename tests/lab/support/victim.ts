// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { awaitedLater } from "../../../lib/std/background.ts";
import { settlesWithin } from "../../../lib/std/timeout.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { LabDaemon, type LabDaemonOptions } from "./lab_daemon.ts";

/** A file on each host that names the step at which its daemon halts. */
const STOP_AT = "/tmp/stop-at";

/** Starts a daemon that {@link haltAt} can halt while it runs. */
export const HALTABLE: LabDaemonOptions = { env: { VIRTX_TEST_STOP_AT: `@${STOP_AT}` } };

/** Makes a host's daemon halt at a step, also after its next start. An empty text means at none. */
export async function haltAt(host: LabHost, point: string): Promise<void> {
  await host.exec(["tee", STOP_AT], { stdin: point });
}

/** A host whose daemon is killed at chosen steps. Each start recovers from the kill before it. */
export class Victim implements AsyncDisposable {
  #daemon: LabDaemon | undefined;

  constructor(readonly host: LabHost) {}

  get daemon(): LabDaemon {
    if (this.#daemon === undefined) throw new Error("virtxd was not started");
    return this.#daemon;
  }

  /** Starts the daemon without faults. */
  async start(): Promise<void> {
    await this.#launch("");
    await this.daemon.ready();
  }

  /** Starts the daemon, and kills it at a step of its recovery. */
  async startAndKillAt(point: string): Promise<void> {
    await this.#launch(point);
    await this.#killAt(point);
  }

  /** Starts a task of the daemon, and kills the daemon at a step of it. */
  async killAt(point: string, act: (daemon: LabDaemon) => Promise<unknown>): Promise<void> {
    await haltAt(this.host, point);
    const request = act(this.daemon).then(() => "answered", () => "failed");
    await this.#killAt(point, request);
    await request;
  }

  /**
   * Starts a task of the daemon, and kills the daemon at the n-th fault point that it passes, from 1.
   * It is also killed if the task succeeds before, because work in the background may have halted meanwhile.
   * @returns the name of that point, or undefined if the task has succeeded before
   */
  async killAtStep(n: number, act: (daemon: LabDaemon) => Promise<unknown>): Promise<string | undefined> {
    const { process } = this.daemon;
    const halt = () => /halted at a fault point.*?point\W+([\w.]+)/.exec(process.output)?.[1];
    await haltAt(this.host, `*:${n}`);
    const request = awaitedLater(act(this.daemon));
    const isOver = async () => halt() !== undefined || await settlesWithin(10, request) || undefined;
    await until(`the daemon to halt at its step ${n}`, isOver, 120_000);
    await haltAt(this.host, "");
    const point = halt();
    if (point === undefined) await request;
    process.kill("SIGKILL");
    await Promise.allSettled([process.status, request]);
    return point;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#daemon?.[Symbol.asyncDispose]();
  }

  async #launch(point: string): Promise<void> {
    await this.#daemon?.[Symbol.asyncDispose]();
    await haltAt(this.host, point);
    this.#daemon = await LabDaemon.launch(this.host, HALTABLE);
  }

  async #killAt(point: string, request?: Promise<string>): Promise<void> {
    const { process } = this.daemon;
    await until(`the daemon to halt at ${point}`, async () => {
      if (process.output.includes("halted at a fault point")) return true;
      const early = request &&
        await Promise.race([request, new Promise<void>((resolve) => setTimeout(resolve, 10))]);
      assert.equal(early, undefined, `${point} was not reached:\n${process.output}`);
    }, 60_000);
    process.kill("SIGKILL");
    await process.status;
  }
}
