// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { readIfAny } from "../../lib/posix/read_if_any.ts";
import { must } from "../command.ts";
import type { Realm } from "./realm.ts";
import type { ServiceHost } from "./services.ts";

/**
 * A watchdog device for a lab host. Only the device is emulated: the real wdmd decides when to keep it alive.
 * shared_storage.c turns wdmd's calls into lines in a FIFO, and watchdog.sh counts the time. A reset ends the
 * host like a power failure, and it stays off until `Lab.boot`.
 */

const TIMER = fileURLToPath(new URL("watchdog.sh", import.meta.url));
/** shared_storage.c has this path, too. */
const FIFO = "/var/lib/watchdog";
const LOG = "/var/log/watchdog.log";

/** wdmd keeps a file in /dev/shm until the next boot, so hosts cannot share the machine's. */
const PLUG_IN = `
rm -f ${FIFO}
mkfifo ${FIFO}
mount -t tmpfs lab /dev/shm
mount -t tmpfs lab /sys/class/watchdog
mkdir /sys/class/watchdog/watchdog0
echo lab >/sys/class/watchdog/watchdog0/identity
`;

/** Gives a host that has just been powered on its watchdog, which is not armed. */
export async function plugInWatchdog(host: ServiceHost, realm: Realm): Promise<void> {
  await host.exec(["sh", "-ec", PLUG_IN]);
  const timer = ["bash", TIMER, host.disk + FIFO, host.disk + LOG, String(realm.pid)];
  await must(["setsid", "--fork", ...realm.beside(timer)], { cwd: "/", discard: true });
}

/** How often the watchdog has reset a host. */
export async function resets(host: ServiceHost): Promise<number> {
  return (await readIfAny(host.disk + LOG) ?? "").split("\n").length - 1;
}
