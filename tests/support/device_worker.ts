// SPDX-License-Identifier: GPL-2.0-or-later
import { type DevicePort, serveDevice } from "../../lib/posix/device_worker.ts";

if ("WorkerGlobalScope" in globalThis) serveDevice(globalThis as unknown as DevicePort);

/** Starts a Worker for an OpenDevice, as the daemon does with its main module. */
export function deviceWorker(): Worker {
  return new Worker(import.meta.url, { type: "module" });
}
