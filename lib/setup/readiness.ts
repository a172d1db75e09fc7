// SPDX-License-Identifier: GPL-2.0-or-later
import { Cluster } from "../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../client/endpoint.ts";
import { Server } from "../client/server.ts";
import { HostState } from "../model/enums.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { delay } from "../std/delay.ts";

/** How long virtxd may take to start and to find the others. */
const TIMEOUT_MS = 180_000;
const PAUSE_MS = 250;

/**
 * Waits until virtxd on this host is ready and sees this many active hosts. Returns their names.
 * @param o.isWhole whether all of them have to be secure, and their VMs known
 * @param o.check throws if there is nothing to wait for any more
 * @throws VirtxError timeout with what is missing
 */
export async function awaitCluster(
  hosts: number,
  { isWhole = false, check = () => {} }: {
    readonly isWhole?: boolean;
    readonly check?: () => void | Promise<void>;
  } = {},
): Promise<readonly string[]> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  let missing = "";
  for (;;) {
    await check();
    // A new one each time, since the server behind the socket is being replaced.
    using server = new Server({ endpoints: DEFAULT_ENDPOINTS, signal, headers: {} });
    try {
      await server.request("GET", "/readyz");
      const cluster = new Cluster(server);
      const active = (await cluster.hosts()).filter(({ cstate, api }) =>
        cstate === HostState.active && (!isWhole || api.startsWith("https:"))
      );
      missing = isWhole ? (await cluster.vmList()).incomplete ?? "" : "";
      if (active.length >= hosts && missing === "") return active.map(({ name }) => name);
      if (active.length < hosts) missing = `it sees ${active.length} of ${hosts} hosts`;
    } catch (error) {
      if (!signal.aborted) missing = errorMessage(error);
    }
    if (signal.aborted) break;
    await delay(PAUSE_MS, signal).catch(() => {}); // the time is over
  }
  const seconds = TIMEOUT_MS / 1_000;
  const problem = isWhole
    ? `The hosts have not become a secure cluster within ${seconds} s: ${missing}. Are the ports 8443 and 16514 open ` +
      "between them? On the others journalctl -u virtxd-join shows more"
    : `virtxd was started, but is not ready after ${seconds} s: ${missing}. It keeps trying; journalctl ` +
      "-u virtxd -n 20 shows more";
  throw new VirtxError("timeout", problem);
}
