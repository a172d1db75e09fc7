// SPDX-License-Identifier: GPL-2.0-or-later
import { agentPaths } from "../../../lib/model/network_agent.ts";
import { exists } from "../../../scripts/files.ts";
import { HostProcess } from "../../../scripts/lab/host_process.ts";
import { until } from "../../../scripts/lab/until.ts";

/** Starts the network agent of a lab host that has no systemd. */
export async function startNetworkAgent(
  host: Parameters<typeof HostProcess.spawn>[0],
): Promise<AsyncDisposable> {
  await using held = new AsyncDisposableStack();
  held.use(await HostProcess.spawn(host, ["virtxd", "--network-agent"], { log: "agent" }));
  const socket = await host.path(agentPaths().socket);
  await until(`the agent of ${host.name}`, async () => await exists(socket) || undefined, 120_000);
  return held.move();
}
