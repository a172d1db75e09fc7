// SPDX-License-Identifier: GPL-2.0-or-later
import type { Load } from "./schedule.ts";

/** The time constant of the average. */
const SMOOTHING_MS = 3_000;

/** Measures the load of the whole machine. It needs several samples a second. */
export class LoadMeter {
  #runnable = 0;
  #sampledAt = -Infinity;

  sample(): Load {
    const cores = navigator.hardwareConcurrency;
    const stat = Deno.readTextFileSync("/proc/stat");
    const others = Number(/^procs_running (\d+)/m.exec(stat)?.[1] ?? 1) - 1; // this thread is one of them
    // A container sees the threads of all cores, but may only use some of the cores.
    const runnable = Math.max(0, others) * cores / (stat.match(/^cpu\d/gm)?.length ?? cores);
    const now = performance.now();
    this.#runnable += (runnable - this.#runnable) * (1 - Math.exp((this.#sampledAt - now) / SMOOTHING_MS));
    this.#sampledAt = now;
    return { cores, runnable: this.#runnable, freeBytes: Deno.systemMemoryInfo().available };
  }
}
