// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { readTpm, writeTpm } from "./support/guest_tpm.ts";
import { HaLab } from "./support/ha_lab.ts";
import { fenceAll } from "./support/lab_bmc.ts";

Deno.test("a guest finds the contents of its TPM", async (t) => {
  const step = dependentSteps(t);
  await using ha = await HaLab.up({ hosts: 2, writers: [] });
  await using held = new AsyncDisposableStack();
  await fenceAll(held, ha);
  const [one, two] = [await CliHost.set(ha.cluster, 1), await CliHost.set(ha.cluster, 2)];
  await using guest = await ServingGuest.start(one, "--tpm");
  const finds = async (cli: CliHost, text: string) => {
    await guest.follow(cli.host);
    assert.equal(await readTpm(guest), text);
  };
  const local = `/var/lib/libvirt/swtpm/${guest.uuid}/tpm2/tpm2-00.permall`;
  /** Saves a boot. No earlier state has the text, as long as it is the last that was written. */
  const requireNewest = (cli: CliHost, text: string) => cli.must(`grep -q ${text} ${local}`);
  const hardware = `virsh dumpxml --inactive ${guest.uuid} | grep -E '<(uuid|mac|type|address)'`;
  const before = await one.must(hardware);
  await writeTpm(guest, "backup");
  assert.doesNotMatch(await one.must("virtx vm backup web1 2>&1"), /TPM/);
  assert.doesNotMatch(await one.must(`ls /vms/ds/.virtxd/backups/${guest.uuid}/*`), /permall/);

  await step("after a cold migration, also if virsh starts it", async () => {
    await writeTpm(guest, "cold");
    await one.must("virtx vm kill web1 --yes && virtx vm migrate web1 --host virt2");
    await two.must(`virsh start ${guest.uuid}`);
    await requireNewest(two, "cold");
  });

  await step("after it was deleted and restored on another host", async () => {
    await two.must("virtx vm kill web1 --yes && virtx vm delete web1 --storage --now --yes");
    assert.doesNotMatch(
      await two.must("virtx backup restore web1 --host virt1 --start 2>&1"),
      /not restored|TPM/,
    );
    await finds(one, "backup");
    assert.equal(await one.must(hardware), before);
    await one.must("virtx backup download web1 out && test -s out/tpm2.permall -a -s out/domain.xml");
  });

  await step("after a live migration and a failover", () =>
    ha.explained(async () => {
      await ha.protect(guest.uuid);
      await one.must("virtx vm migrate web1 --host virt2");
      await finds(two, "backup");
      await writeTpm(guest, "failover");
      await two.shows(`sleep 3; find /vms/.virtxd/tpm/${guest.uuid}/* -newer ${local}`, /_2\.0/);
      await two.must(`grep -q failover ${local} && ! grep -r failover /vms/.virtxd/tpm`);
      await ha.host(2).crash();
      await one.shows(`virsh domstate ${guest.uuid}`, /running/);
      await finds(one, "failover");
    }));
});
