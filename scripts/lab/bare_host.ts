// SPDX-License-Identifier: GPL-2.0-or-later
import type { Progress } from "../progress.ts";
import { SYSTEMCTL } from "./bare_install.ts";
import type { LabHost } from "./host.ts";
import { until } from "./until.ts";

export { installVirtxd } from "./bare_install.ts";

/** Lets virtxd start the network agent outside its own sandbox, as systemd would, until the host reboots. */
export async function allowNetworkAgent(host: LabHost): Promise<void> {
  const words = "enable --now virtxd-network";
  const script = `test ! -p /run/manager || exit 0
    mkfifo /run/manager
    printf '#!/bin/sh\\ntest "$*" = "${words}" && echo >/run/manager\\n' >/var/tmp/systemctl
    chmod +x /var/tmp/systemctl
    mount --bind /var/tmp/systemctl /usr/bin/systemctl
    setsid sh -c 'while read -r _; do ${SYSTEMCTL} ${words}; done <>/run/manager' >/var/log/manager.log 2>&1 &`;
  await host.exec(["sh", "-ec", script]);
}

/**
 * Makes hosts a secure cluster, as an administrator would, and waits until all know each other. Members stay
 * as they are.
 * @param flags more flags for `virtxd init` and `virtxd join`
 */
export async function secureCluster(
  [first, ...others]: readonly LabHost[],
  progress: Progress,
  flags: readonly string[] = [],
): Promise<void> {
  if (first === undefined) return;
  if (!await isMember(first)) {
    await progress.step(
      `Host ${first.name}: virtxd init`,
      () => setUp(first, ["virtxd", "init", "--force", ...flags]),
    );
  }
  for (const host of others) {
    if (await isMember(host)) continue;
    const invitation = joinCommand(await first.exec(["virtx", "host", "invite"]));
    await progress.step(
      `Host ${host.name}: virtxd join vxj_… ${invitation.at(-1)}`,
      () => setUp(host, [...invitation, "--force", ...flags]),
    );
  }
  const count = 1 + others.length;
  for (const host of [first, ...others]) {
    await until(`${host.name} to list ${count} active hosts`, async () => {
      const { stdout } = await host.run(["virtx", "host", "list", "--state", "active", "-o", "name"]);
      return stdout.trim().split("\n").length === count || undefined;
    }, host.patienceMs);
  }
}

/** The command for the next host in what `virtxd init` and `virtx host invite` print. */
export function joinCommand(output: string): readonly string[] {
  const line = /^virtxd join vxj_\S+ \S+$/m.exec(output)?.[0];
  if (line === undefined) throw new Error(`There is no command for the next host in:\n${output}`);
  return line.split(" ");
}

async function isMember(host: LabHost): Promise<boolean> {
  return (await host.run(["test", "-e", "/var/lib/virtxd/pki/host.pem"])).code === 0;
}

async function setUp(host: LabHost, argv: readonly string[]): Promise<void> {
  await host.exec(argv, { timeoutMs: host.patienceMs });
}
