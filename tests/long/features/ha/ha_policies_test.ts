// SPDX-License-Identifier: GPL-2.0-or-later
/** What owners and administrators choose for high availability, on real hosts. */
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning, Firmware, Runstate } from "../../../../lib/model/enums.ts";
import { variablesPath } from "../../../../lib/model/paths.ts";
import type { TrackedOperationJson } from "../../../../lib/wire/operations.ts";
import type { LabHost } from "../../../../scripts/lab/host.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { HA_PATIENCE_MS, untilShown } from "../../../lab/support/ha_status.ts";
import { mark, markOf } from "../../../lab/support/variables_mark.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { cutOff, restarts, runsOn } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { checkScene } from "../../../support/cli_documents.ts";

Deno.test("guests that hang, hosts that are isolated, and VMs with UEFI variables on their host", async (t) => {
  await using ha = await HaLab.up({ hosts: 2, writers: [1] });
  const { cluster, writer: { uuid } } = ha;
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const step = dependentSteps(t);
  const giveWatchdog = async (action: string) => {
    await one.must(`virtx vm kill -y db1 && virtx vm update db1 --watchdog ${action}`);
    await restarts(ha, async () => void await one.must("virtx vm start db1"));
    await ha.settled();
  };

  await step("a watchdog resets a guest in its QEMU, and that is logged", async () => {
    await giveWatchdog("reset");
    assert.match(await two.must("virtx vm get db1"), /Watchdog:? +resets the guest/);
    await restarts(ha, () => starveWatchdog(ha.host(1), uuid));
    await cluster.daemon(1).says("the watchdog of a guest has fired");
    assert.deepEqual((await operations(ha, 1, uuid)).filter(({ op }) => op === "VmRestart"), []);
  });

  await step("a guest that its watchdog powers off is restarted up to its limit", async () => {
    await giveWatchdog("poweroff");
    await ha.protect(uuid, { maxrestarts: 1 });
    await restarts(ha, () => starveWatchdog(ha.host(1), uuid));
    // On a slow machine the guest may have run for so long that its first crash is forgotten.
    await until(
      "the VM to stay off",
      async () => {
        await starveWatchdog(ha.host(1), uuid).catch(() => {});
        return /crashed again after 1 restarts/.test((await one.sh("virtx ha status -o json")).stdout) ||
          undefined;
      },
      HA_PATIENCE_MS,
      3_000,
    );
    assert.deepEqual(await ha.runsOn(uuid), []);
    await one.must("virtx vm start db1");
    await ha.forgetTroubles();
    await ha.settled();
  });

  await step("only an isolated host is evicted, and its VM goes on elsewhere with its watchdog", async () => {
    assert.match((await two.sh("virtx ha evict virt1 -y")).stderr, /not isolated.*host drain/s);
    {
      await using _cut = await cutOff(ha, 1);
      await runsOn(ha, async () => void await untilShown(cluster, 2, cluster.uuid(1), { state: "isolated" }));
      await ha.explained(() =>
        restarts(ha, async () => {
          // This guest ignores its power button.
          checkScene("ha evict", await two.must("virtx ha evict virt1 --grace 5s -y -o json"));
        })
      );
      assert.deepEqual(await ha.runsOn(uuid), [2]);
    }
    await ha.heal();
    assert.equal(await ha.hostOf(), 2);
    const ends = (await operations(ha, 1, uuid)).filter(({ op, by }) =>
      op === "VmShutdown" && by === "high availability"
    );
    assert.equal(ends.length, 2, "the button is pressed once, and then the power is cut");
    assert.match(
      await ha.host(2).exec(["virsh", "dumpxml", uuid]),
      /<watchdog model='i6300esb' action='poweroff'/,
    );
  });

  const vmdef = { ...SMALL_VMDEF, name: "old", firmware: Firmware.uefi, osdisk: newDisk("old") };
  const old = await cluster.daemon(1).json<string>("POST", "/vms", { vmdef, host: cluster.uuid(1) });
  const local = `/var/lib/libvirt/qemu/nvram/${old}_VARS.fd`, shared = variablesPath(old);
  const variablesOn = async (n: number) =>
    />([^<]*)<\/nvram>/.exec(await ha.host(n).exec(["virsh", "dumpxml", old]))?.[1];

  await step("a VM with UEFI variables on its host is refused, and is told the command", async () => {
    await one.must(`virsh dumpxml ${old} | sed 's#${shared}#${local}#' | virsh define /dev/stdin`);
    await one.must("virtx vm start old");
    assert.match((await one.sh("virtx ha enable old")).stderr.replace(/\s+/g, " "), /virtx vm modernize old/);
    const { code, stdout } = await two.sh("virtx vm modernize old --dry-run");
    assert.match(stdout, /old +step +move its UEFI variables.*old +obstacle +it is running/s);
    assert.equal(code, 1);
    await one.must("virtx vm kill -y old");
    await mark(ha.host(1), local, "kept");
  });

  for (const [point, file] of [["update.taken", local], ["update.defined", shared]] as const) {
    await step(`after a kill at ${point} the VM has its variables, in ${file}`, async () => {
      await ha.haltAt(1, point);
      await one.must("virtx vm modernize old --no-wait");
      await cluster.daemon(1).says("halted at a fault point", HA_PATIENCE_MS);
      await cluster.killDaemon(1);
      await ha.heal();
      assert.equal(await variablesOn(1), file);
      assert.equal(await markOf(ha.host(1), file), "kept");
      await two.shows(`cat /vms/xml/${cluster.uuid(1)}/${old}.xml`, new RegExp(`${file}</nvram>`));
    });
  }

  await step("once it is modernized, another host restarts it with its variables", async () => {
    await one.must(`virsh dumpxml ${old} | sed 's#${shared}#${local}#' | virsh define /dev/stdin`);
    await mark(ha.host(1), local, "last");
    assert.match(await two.must("virtx vm modernize old"), /move its UEFI variables/);
    assert.match(await one.must(`ls ${local}*`), /^\S+\.migrated-\w+\n$/);
    await one.must("virtx vm start old");
    assert.match(await two.must("virtx vm modernize old"), /up to date/);
    await ha.protect(old);
    await untilShown(cluster, 2, old, { state: "running" });
    await ha.host(1).crash();
    await untilShown(cluster, 2, old, { state: "running", host: cluster.uuid(2) });
    await cluster.daemon(2).until(old, Runstate.running);
    assert.equal(await variablesOn(2), shared);
    assert.equal(await markOf(ha.host(2), shared), "last");
  });
});

function newDisk(name: string) {
  return disk(`/vms/ds/${name}.raw`, { size: 4, man: DiskManagement.managed, prov: DiskProvisioning.thin });
}

/** The operations of host n on a VM. */
async function operations({ cluster }: HaLab, n: number, vm: string): Promise<TrackedOperationJson[]> {
  const { items } = await cluster.daemon(n).json<{ items: TrackedOperationJson[] }>("GET", "/operations");
  return items.filter((item) => item.vm === vm && item.host === cluster.uuid(n));
}

/**
 * Starts the i6300esb of a guest that never feeds it, by the I/O ports of the PCI configuration space. With
 * the fast clock it fires after about two seconds.
 */
async function starveWatchdog(host: LabHost, vm: string): Promise<void> {
  const xml = await host.exec(["virsh", "dumpxml", vm]);
  const slot = Number(/<watchdog model='i6300esb'[^]*?slot='(\w+)'/.exec(xml)?.[1]);
  const write = (command: string) => host.exec(["virsh", "qemu-monitor-command", "--hmp", vm, command]);
  for (const [register, width, value] of [[0x60, "h", 4], [0x68, "b", 2]] as const) {
    await write(`o /w 0xcf8 ${0x8000_0000 + (slot << 11) + register}`);
    await write(`o /${width} 0xcfc ${value}`);
  }
}
