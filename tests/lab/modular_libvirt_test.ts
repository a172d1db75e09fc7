// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until } from "../../scripts/lab/until.ts";
import { TestLab } from "./support/test_lab.ts";

const TIMEOUT_MS = 240_000;

/**
 * Has libvirt of a host a daemon for each driver, as it is on Fedora and openSUSE. Debian has no such
 * daemons: there libvirtd plays them, see scripts/lab/systemctl.sh.
 */
const MODULAR = `cd /etc/libvirt
systemctl stop libvirtd
grep -v ^tls_ libvirtd.conf >virtqemud.conf
rm libvirtd.conf
touch virtproxyd.conf
systemctl start virtqemud.socket virtproxyd`;

async function must(host: LabHost, command: string): Promise<string> {
  return await host.exec(["sh", "-ec", command], { timeoutMs: TIMEOUT_MS });
}

Deno.test("a host whose libvirt has a daemon for each driver joins, gets a VM, and leaves", async () => {
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  const [first, second] = [lab.host(1), lab.host(2)];
  await must(second, MODULAR);
  const invitation = joinCommand(await must(first, "virtxd init --force"));
  await must(second, `${invitation.join(" ")} --force`);
  await until(
    "the doctor to find nothing",
    async () => {
      return (await second.run(["virtxd", "doctor"], { timeoutMs: TIMEOUT_MS })).code === 0 || undefined;
    },
    TIMEOUT_MS,
    1_000,
  );
  await must(second, "test ! -e /etc/libvirt/libvirtd.conf");

  const create = "virtx vm create --name web1 --host virt1 --memory 64MiB --disk size=8MiB";
  await must(first, `${create} && virtx vm start web1`);
  assert.match(await must(first, "virtx vm migrate web1 --host virt2"), /migrated from virt1 to virt2/);
  await must(first, "virtx vm kill web1 --yes && virtx vm delete web1 --storage --yes");

  const isOpen = async () => (await must(second, "ss -ltnH sport = :16514")) !== "";
  assert.ok(await isOpen());
  await must(second, "virtxd leave");
  assert.ok(!await isOpen());
});
