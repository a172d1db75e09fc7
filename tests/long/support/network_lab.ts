// SPDX-License-Identifier: GPL-2.0-or-later
import { secureCluster, SYSTEMCTL } from "../../../scripts/lab/bare_host.ts";
import { printedProgress } from "../../../scripts/progress.ts";
import type { TestLab } from "../../lab/support/test_lab.ts";

/** Like systemd, this starts a service outside the caller's sandbox. The lab's systemctl alone would not. */
const MANAGER = `mkfifo /run/manager
  printf '#!/bin/sh\\necho "$@" >/run/manager\\n' >/var/tmp/systemctl
  chmod +x /var/tmp/systemctl
  mount --bind /var/tmp/systemctl /usr/bin/systemctl
  setsid sh -c 'while read -r words; do ${SYSTEMCTL} $words; done <>/run/manager' >/var/log/manager.log 2>&1 &`;

/** Makes bare hosts a secure cluster in which virtxd can start the network agent. */
export async function setUpForNetworks({ lab: { hosts } }: TestLab): Promise<void> {
  for (const host of hosts) await host.exec(["sh", "-ec", MANAGER]);
  await secureCluster(hosts, printedProgress);
}
