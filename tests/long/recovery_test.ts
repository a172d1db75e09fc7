// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { delay } from "../../lib/std/delay.ts";
import { must as mustHere } from "../../scripts/command.ts";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import { partition } from "../../scripts/lab/faults/packets.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { labDirectory } from "../../scripts/lab/state.ts";
import { until } from "../../scripts/lab/until.ts";
import { heldLeases } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { TempDir } from "../support/temp_dir.ts";

const TIMEOUT_MS = 300_000;
const PASSPHRASE = "echo correct horse battery |";
const RECOVER = `${PASSPHRASE} virtxd recover --force --restore /var/tmp/backup`;
const CREATE = "virtx vm create -q --cpu-model maximum --memory 64MiB --disk size=8MiB";
const SETTINGS = 'domain-type = "qemu"\nlease-io-timeout = 3\n';

const must = (host: LabHost, line: string) => host.exec(["sh", "-ec", line], { timeoutMs: TIMEOUT_MS });

/** Runs a line that must fail, and returns what it said. */
async function refusal(host: LabHost, line: string): Promise<string> {
  const { code, stdout, stderr } = await host.run(["sh", "-ec", line], { timeoutMs: TIMEOUT_MS });
  assert.notEqual(code, 0, stdout);
  return stdout + stderr;
}

async function eventually(host: LabHost, line: string): Promise<void> {
  const works = async () => (await host.run(["sh", "-ec", line], { timeoutMs: TIMEOUT_MS })).code === 0;
  await until(line, async () => await works() || undefined, TIMEOUT_MS, 2_000);
}

async function guestsOn(...hosts: readonly LabHost[]): Promise<number> {
  return (await Promise.all(hosts.map((host) => host.status()))).reduce((sum, { guests }) => sum + guests, 0);
}

Deno.test("new hosts take over a copy of the storage after the loss of a site", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 4, bare: true, watchdog: true });
  await using copies = await TempDir.create();
  const [old1, old2, new1, new2] = [lab.host(1), lab.host(2), lab.host(3), lab.host(4)];
  const storage = `${labDirectory(lab.name)}/vms`;
  /** All files get other inodes and times, as after a restore. */
  const restore = () =>
    mustHere(["sh", "-ec", 'cd "$0"; find . -mindepth 1 -delete; cp -r "$1"/. .', storage, copies.at("vms")]);
  for (const host of lab.lab.hosts) await host.exec(["tee", "/etc/virtxd/virtxd.toml"], { stdin: SETTINGS });

  await step("the old site runs VMs with and without high availability", async () => {
    await must(old2, `${joinCommand(await must(old1, "virtxd init --force --leases")).join(" ")} --force`);
    await must(old1, `${CREATE} --name db --host virt1; ${CREATE} --name off --host virt1`);
    await eventually(old2, `${CREATE} --name web --host virt2`);
    await must(old2, "virtx vm start web");
    await must(old1, "virtx vm start db; virtx token create ada");
    await eventually(old1, "virtx ha enable db --priority 7");
    // A definition with something that only root of a host can give a guest.
    await must(
      old1,
      `echo "<domain type='qemu'><name>raw</name><memory>65536</memory><os><type>hvm</type></os><devices><serial ` +
        `type='file'><source path='/etc/shadow-'/></serial></devices></domain>" >/tmp/raw.xml; virsh define /tmp/raw.xml`,
    );
    await eventually(old1, "grep -q shadow- /vms/xml/*/*.xml");
    await eventually(old2, "grep -q $(virsh list --uuid) /vms/.virtxd/running/*");
    const backup = await must(old1, `${PASSPHRASE} virtx cluster backup -`);
    await new1.exec(["tee", "/var/tmp/backup"], { stdin: backup });
    await mustHere(["cp", "-r", storage, copies.at("vms")]);
  });

  await step("it refuses while old hosts use the storage, also if nobody reaches them", async () => {
    await using _cut = await partition([old1, old2], [new1]);
    const said = await refusal(new1, `${RECOVER} --yes`);
    for (const sign of [/host virt1 renews/, /host virt2 renews/, /locked a disk of VM db/]) {
      assert.match(said, sign);
    }
    assert.equal(await guestsOn(old1, old2), 2);
    assert.match(await refusal(old2, "virtxd recover --yes"), /in a cluster/);
  });

  await step("it refuses a copy while the old site answers", async () => {
    await new1.exec(["cp", "-r", "/vms", "/var/tmp/copy"]);
    const onCopy = `unshare --mount sh -ec 'mount --bind /var/tmp/copy /vms; ${RECOVER} --yes'`;
    const said = await refusal(new1, onCopy);
    assert.ok(said.includes(`a host answers at ${old1.address}`) && !said.includes("renews"), said);
  });

  await step("it shows what it finds, and changes nothing without a yes", async () => {
    await Promise.all([old1.crash(), old2.crash()]);
    await restore();
    const said = await refusal(new1, RECOVER);
    assert.match(said, /4 VMs of 2 hosts: virt1, virt2/);
    assert.match(said, /^db +virt1 +yes +yes .*\noff +virt1 +no +no .*\nraw .*\nweb +virt2 +yes +no/m);
    await mustHere(["diff", "-r", storage, copies.at("vms")]);
  });

  await step("it takes all VMs over, removes the old hosts, and starts nothing", async () => {
    assert.match(await must(new1, `${RECOVER} --yes`), /took +VM raw\n[^]*removed +host virt2/);
    await must(new1, RECOVER);
    await must(new2, `${joinCommand(await must(new1, "virtx host invite")).join(" ")} --force`);
    await eventually(new2, "virtx host list -o name | tr '\\n' ' ' | grep -qx 'virt3 virt4 '");
    assert.match(await must(new2, "virtx token list"), /ada/);
    await eventually(new2, "sanlock client gets | grep -q ':0 *$'");
    await delay(10_000); // high availability would have acted by now
    assert.equal(await guestsOn(new1, new2), 0);
  });

  await step("--start starts what ran, and gives high availability back with its leases", async () => {
    assert.match(
      await must(new1, "virtxd recover --start"),
      /started +VM db\n +guarded +VM db\n +started +VM web/,
    );
    assert.equal(await guestsOn(new1, new2), 2);
    assert.equal((await heldLeases(new1)).length + (await heldLeases(new2)).length, 2);
    assert.match(await must(new1, "virtx ha status -o json"), /"priority": 7/);
    assert.match(await refusal(new1, "virtxd recover --start"), /No recovery is in progress/);
  });

  await step("an old host that returns, even to this storage, starts nothing", async () => {
    await lab.lab.boot(old1);
    await eventually(old1, "virtx version");
    await refusal(old1, "virtx vm start db");
    await refusal(old1, "virsh start $(virsh list --all --title | awk '$NF == \"db\" { print $2 }')");
    await delay(45_000);
    assert.deepEqual([await guestsOn(old1), await guestsOn(new1, new2)], [0, 2]);
  });
});

Deno.test("a storage is taken over without a backup of the cluster, and without its leases", async () => {
  await using lab = await TestLab.up({ hosts: 2, bare: true, watchdog: true });
  const [old, fresh] = [lab.host(1), lab.host(2)];
  for (const host of lab.lab.hosts) await host.exec(["tee", "/etc/virtxd/virtxd.toml"], { stdin: SETTINGS });
  await must(old, "virtxd init --force --leases");
  await must(
    old,
    `${CREATE} --name db --host virt1 --lease yes; virtx vm start db; ${CREATE} --name forged --host virt1`,
  );
  await old.crash();
  const serial = "<serial type='file'><source path='/etc/shadow-'/></serial>";
  await must(fresh, `rm -r /vms/lock; sed -i "s|<devices>|&${serial}|" $(grep -l forged /vms/xml/*/*.xml)`);
  const said = await refusal(fresh, "virtxd recover --force --leases --yes");
  assert.match(said, /took +VM db\n +failed +VM forged: .*virsh define/);
  await must(fresh, "virtx vm start db");
  assert.equal((await heldLeases(fresh)).length, 2);
});
