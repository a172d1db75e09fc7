// SPDX-License-Identifier: GPL-2.0-or-later
/** The lab has no systemd. Tests cut the power of a host that has asked for its reboot. */
import assert from "node:assert/strict";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";

const PATIENCE_MS = 600_000;

/** Makes systemctl note what it is asked for, until the host's next boot. */
export async function interceptReboot(host: LabHost): Promise<void> {
  await host.exec(["tee", "/tmp/systemctl"], { stdin: '#!/bin/sh\necho "$@" >/run/asked\n' });
  await host.exec(["sh", "-c", "chmod +x /tmp/systemctl && mount --bind /tmp/systemctl /usr/bin/systemctl"]);
}

async function hasAskedForReboot(host: LabHost): Promise<boolean> {
  return (await host.run(["cat", "/run/asked"])).stdout === "reboot\n";
}

/** Waits until a host asks for its reboot, and checks that it has no guest then. */
export async function awaitRebootRequest(host: LabHost): Promise<void> {
  await until(
    `${host.name} to ask for its reboot`,
    async () => await hasAskedForReboot(host) || undefined,
    PATIENCE_MS,
  );
  assert.equal((await host.exec(["virsh", "list", "--name"])).trim(), "");
}
