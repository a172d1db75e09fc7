// SPDX-License-Identifier: GPL-2.0-or-later
import { networkUnit } from "../../../lib/setup/network_unit.ts";
import { allowNetworkAgent, secureCluster } from "../../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { HostProcess } from "../../../scripts/lab/host_process.ts";
import { printedProgress } from "../../../scripts/progress.ts";
import type { TestLab } from "../../lab/support/test_lab.ts";
import { Desk } from "./desk.ts";
import { MANAGE, UNITS } from "./sandboxed_daemon.ts";

/** Makes bare hosts a secure cluster in which virtxd can start the network agent. */
export async function setUpForNetworks({ lab: { hosts } }: TestLab): Promise<void> {
  for (const host of hosts) await allowNetworkAgent(host);
  await secureCluster(hosts, printedProgress);
}

/** Runs the agent from its unit under the real systemd, like SandboxedDaemon, and waits until it is ready. */
export async function confinedAgent(host: LabHost): Promise<AsyncDisposable> {
  const desk = new Desk(host), unit = "virtxd-network.service";
  const systemctl = "XDG_RUNTIME_DIR=/run /bin/systemctl --user";
  const forLab = "[Service]\nStandardOutput=append:/var/log/agent.log\nPrivateUsers=no\n";
  await desk.must(`mkdir -p ${UNITS}`);
  await host.exec(["tee", `${UNITS}/${unit}`], { stdin: networkUnit("/usr/local/bin/virtxd") + forLab });
  await using held = new AsyncDisposableStack();
  const script = MANAGE.replace("virtxd.service", unit);
  const manager = held.use(
    await HostProcess.spawn(
      host,
      ["unshare", "--mount", "--propagation=slave", "sh", "-ec", script, `virtxd-lab-${crypto.randomUUID()}`],
      { env: { XDG_RUNTIME_DIR: "/run", XDG_CONFIG_HOME: "/var/lib", XDG_STATE_HOME: "/var/lib" } },
    ),
  );
  held.defer(async () => void await desk.must(`${systemctl} exit`).then(() => manager.status));
  await desk.shows(
    `${systemctl} show ${unit} -p ActiveState,ExecMainStatus; cat /var/log/agent.log`,
    /=active$/m,
  );
  return held.move();
}
