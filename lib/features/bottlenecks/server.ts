// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Bottlenecks: says in a sentence why a guest is slow.
 *
 * After each sample of the monitor, server/meter.ts adds what the kernel knows of each QEMU, and turns the
 * counters into rates. server/findings.ts compares those with the limits that the running guest has. The
 * route answers with the result, and server/service.ts reports one that lasts as a problem.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { addBottleneckOperations } from "./routes/bottlenecks.ts";
import { LoadMeter } from "./server/meter.ts";
import { QemuThreads } from "./server/qemu_threads.ts";
import { Bottlenecks } from "./server/service.ts";

const CHECK_MS = 60_000;

export const bottlenecksFeature: ServerFeature<Bottlenecks> = {
  open({ core, context: { health, clock }, every, resources }) {
    const meter = new LoadMeter(core.monitor, new QemuThreads(core.hypervisor, core.libc));
    resources.use(core.monitor.onSample(() => meter.sample(performance.now(), clock())));
    const service = new Bottlenecks({ ...core, meter, health });
    every(CHECK_MS, "look for bottlenecks", () => service.reportLasting(performance.now()));
    return service;
  },

  addRoutes: addBottleneckOperations,
};
