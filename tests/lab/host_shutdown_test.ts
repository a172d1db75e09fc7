// SPDX-License-Identifier: GPL-2.0-or-later
/** What systemd runs when a host shuts down. tests/stock has the real systemd. */
import assert from "node:assert/strict";
import { awaitedLater } from "../../lib/std/background.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { installButtonGuest } from "./support/button_guest.ts";
import { CliHost } from "./support/cli_host.ts";
import { HA_PATIENCE_MS, untilShown } from "./support/ha_status.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { untilJoined } from "./support/leased_lab.ts";
import { TestLab } from "./support/test_lab.ts";

Deno.test("a host that shuts down ends its guests, and leaves its HA VMs to others", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, { args: ["--ha-cold-start", "0s"] });
  const cli = await CliHost.set(cluster);
  const host = lab.host(1);
  const web = await cli.createGuest("web", installButtonGuest);
  const db = await cli.createGuest("db", installButtonGuest);
  await untilJoined(cluster);
  await cli.must(`set -e
    virtx vm update web --start-order 2
    virtx vm update db --start-order 1
    virtx vm create stubborn --host virt1 --memory 64MiB --cpu-model maximum --disk 8MiB --start-order 0
    virtx ha enable web --accept-no-watchdog
    virtx vm start stubborn`);
  for (const vm of [web, db]) await cli.boot(vm);
  await cli.must("virtx vm pause db");
  await host.exec([
    "sh",
    "-ec",
    "touch /run/systemctl; chmod +x /run/systemctl; mount --bind /run/systemctl /usr/bin/systemctl",
  ]);
  const stopGuests = async (systemState: string) => {
    await host.exec(["tee", "/run/systemctl"], { stdin: `#!/bin/sh\necho ${systemState}\n` });
    const argv = ["env", "VIRTXD_GUEST_SHUTDOWN_TIMEOUT=10m", "virtxd", "--stop-guests"];
    const { code, stderr } = await host.run(argv, { timeoutMs: HA_PATIENCE_MS });
    assert.equal(code, 0, stderr);
    return stderr;
  };
  const step = dependentSteps(t);

  await step("a stop of the unit alone leaves them running", async () => {
    assert.match(await stopGuests("running"), /not shutting down/);
    assert.equal((await host.status()).guests, 3);
  });

  const stopping = awaitedLater(stopGuests("stopping"));
  await step("an HA VM restarts elsewhere while its host still waits for another guest", async () => {
    const { restarted } = await untilShown(cluster, 2, web, { state: "running", host: cluster.uuid(2) });
    assert.match(restarted?.why ?? "", /virt1 is shutting down/);
    await cli.shows("virtx vm get stubborn --state", /running/);
  });

  await step("a paused guest shuts down too, and its end is put down to its host", async () => {
    await cli.shows("virtx vm get db -o json", /"host_down"/);
  });

  await step("no guest starts there, or migrates there", async () => {
    assert.match(await cli.must("virtx vm start db 2>&1"), /migrated from virt1 to virt2/);
    assert.match((await cli.sh("virtx vm migrate web --host virt1 2>&1")).stdout, /shutting\s+down/);
  });

  await step("the guests have ended in reverse start order, and none by force", async () => {
    await cli.must("virtx vm kill stubborn --yes");
    const log = await stopping;
    const ended = Array.from(log.matchAll(/guest has ended.* name=(\w+)/g), ([, name]) => name);
    assert.deepEqual(ended, ["web", "db", "stubborn"], log);
    assert.doesNotMatch(log, /powering/);
  });

  await step("guests start again after a soft reboot, which keeps /run", async () => {
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    await cli.must("virtx vm start stubborn");
    assert.equal((await host.status()).guests, 1);
  });
});
