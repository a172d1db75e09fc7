// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import {
  DiskManagement,
  DiskProvisioning,
  Firmware,
  MigrationState,
  MigrationType,
  Runstate,
} from "../../lib/model/enums.ts";
import type { Vmdef } from "../../lib/model/vm.ts";
import { imagesOf } from "../../scripts/lab/images.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import type { LabDaemonOptions } from "../lab/support/lab_daemon.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { MigrationCluster, Traveller } from "../lab/support/migration_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { FIRST_RELEASE, recordings } from "../support/releases/recordings.ts";
import { PATTERNS } from "../support/releases/stored_state.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { versionBefore } from "./support/version_before.ts";

const COLD = { migration_type: MigrationType.cold };
/** Longer than a host takes to look at its storage again. */
const SETTLE_MS = 30_000;
/** The expected answer of /readyz. */
const WELL = { ready: true, degraded: [] };

function vmdef(name: string, but: Partial<Vmdef> = {}): Vmdef {
  const made = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
  return { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, made), ...but };
}

/**
 * Makes sure that every host is ready, and that none says of itself or of another that something is wrong.
 */
async function isWell(cluster: LabCluster): Promise<void> {
  for (const n of cluster.numbers) {
    let said: unknown;
    await until(`host ${n} to be well`, async () => {
      said = await (await cluster.daemon(n).fetch("/readyz")).json();
      return isDeepStrictEqual(said, WELL) || undefined;
    }, SETTLE_MS).catch((cause) => assert.fail(`${cause}: ${JSON.stringify(said)}`));
  }
}

async function arrives(traveller: Traveller, to: number, by: number, options = {}): Promise<void> {
  await traveller.begin(to, options, by);
  const { state, reason } = await traveller.ended(by);
  assert.deepEqual([state, reason], [MigrationState.completed, ""]);
}

/**
 * Has a VM go through its life on one host, while another is asked, and move to that and back; nothing is
 * left of it.
 */
async function lives(
  cluster: LabCluster,
  { name, on, by }: { readonly name: string; readonly on: number; readonly by: number },
): Promise<void> {
  const [here, there] = [cluster.daemon(on), cluster.daemon(by)];
  const vm = await there.json<string>("POST", "/vms", { vmdef: vmdef(name), host: cluster.uuid(on) });
  const traveller = new Traveller(cluster, vm);
  await traveller.restsOn(on, Runstate.poweroff, SETTLE_MS); // the version before learns of it by gossip alone
  const { def } = await there.json<{ def: Vmdef }>("GET", `/vms/${vm}`);
  const more = { ...def, memory: { ...def.memory, total: 192 } };
  await there.json("PUT", `/vms/${vm}`, { vmdef: more, deletestorage: false });
  await arrives(traveller, by, by, COLD);
  await traveller.restsOn(by, Runstate.poweroff, SETTLE_MS);
  await here.json("PUT", `/vms/${vm}`, { vmdef: def, deletestorage: false });
  await here.json("POST", `/vms/${vm}/runstate/boot`);
  await here.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
  await arrives(traveller, on, by, COLD);
  // What virsh has removed comes back from the registry, which the version before changes a moment later.
  await traveller.restsOn(on, Runstate.poweroff, SETTLE_MS);
  await cluster.host(on).exec(["virsh", "undefine", vm]);
  await there.json("PUT", `/vms/${vm}/register`, { host: cluster.uuid(on) });
  await traveller.restsOn(on, Runstate.poweroff, SETTLE_MS);
  await there.json("DELETE", `/vms/${vm}`, { deletestorage: true });
  assert.equal(await exists(cluster, `/vms/ds/${name}.qcow2`), false);
  // The disk is nobody's, so that another VM may have it at once.
  const next = await there.json<string>("POST", "/vms", { vmdef: vmdef(name), host: cluster.uuid(on) });
  await new Traveller(cluster, next).restsOn(on, Runstate.poweroff, SETTLE_MS);
  await there.json("DELETE", `/vms/${next}`, { deletestorage: true });
  await cluster.settled(SETTLE_MS);
}

async function exists(cluster: LabCluster, path: string): Promise<boolean> {
  return (await cluster.host(1).run(["test", "-e", path])).code === 0;
}

Deno.test("a cluster is upgraded host by host while a VM runs, and taken back", async (t) => {
  const before = { executable: await versionBefore() };
  await using up = await MigrationCluster.up(3, { certified: false, ...before }); // that version has no TLS
  const { cluster } = up;
  const restart = async (n: number, options: LabDaemonOptions) => {
    await cluster.startDaemon(n, options);
    await cluster.complete();
  };
  const web = await Traveller.create(cluster, "web");
  await web.boot();
  const create = async (name: string, on: number, but: Partial<Vmdef> = {}) => {
    const body = { vmdef: vmdef(name, but), host: cluster.uuid(on) };
    return new Traveller(cluster, await cluster.daemon(on).json<string>("POST", "/vms", body));
  };
  /** Starts a guest, so that its firmware writes its variables, and ends it. */
  const runsOn = async ({ vm }: Traveller, n: number) => {
    await cluster.daemon(n).json("POST", `/vms/${vm}/runstate/boot`);
    await cluster.daemon(n).json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
  };
  const uefi = await create("uefi", 2, { firmware: Firmware.uefi });
  await runsOn(uefi, 2);

  await t.step("one host is of the new version", async () => {
    await restart(1, {});
    await web.restsOn(1, Runstate.running, SETTLE_MS);
    await isWell(cluster);
    await web.answersOn(1);
  });

  await t.step("a VM migrates live from one version to the other and back, whoever is asked", async () => {
    for (const [to, by] of [[2, 1], [1, 2], [2, 3], [3, 1], [1, 3]] as const) {
      await arrives(web, to, by);
      await web.restsOn(to, Runstate.running, SETTLE_MS);
    }
    await web.answersOn(1);
  });

  await t.step("a VM with snapshots stays away from the earlier version", async () => {
    const desk = await CliHost.set(cluster, 1);
    await desk.must("virtx vm create --name layered --host virt1 --memory 64MiB --disk size=1MiB");
    await desk.must("virtx snapshot create layered a");
    assert.match((await desk.sh("virtx vm migrate layered --host virt2")).stderr, /knows its snapshots/);
    await desk.must("virtx vm delete layered --storage --now --yes");
  });

  await t.step("VMs of either live, move and go, asked of either", async () => {
    await lives(cluster, { name: "mine", on: 1, by: 2 });
    await lives(cluster, { name: "yours", on: 2, by: 1 });
    await isWell(cluster);
  });

  await t.step("UEFI variables go along to the new version and back", async () => {
    for (const to of [1, 2]) {
      await arrives(uefi, to, 1, COLD);
      await uefi.restsOn(to, Runstate.poweroff, SETTLE_MS);
      await runsOn(uefi, to);
    }
    assert.ok(await exists(cluster, `/vms/ds/nvram/${uefi.vm}.fd`));
  });

  await t.step("the new client finds nothing wrong with either, and changes what either has", async () => {
    const desk = await CliHost.set(cluster, 1);
    for (const server of ["virt1", "virt2"]) {
      const said = await desk.must(`virtx --server ${server} cluster verify`);
      assert.match(said, /^3 hosts agree on 3 hosts and 2 VMs\.$/m);
    }
    // The second host still has the old client too.
    const oldDesk = await CliHost.set(cluster, 2);
    assert.match(await oldDesk.must("virtx cluster verify"), /^3 hosts agree upon 3 hosts and 2 VMs\.$/m);
    // Of a host of the version before there is no tag of a definition to go by.
    await desk.must("virtx vm update uefi --memory 192MiB");
    assert.match(await desk.must("virtx vm get uefi"), /^Memory +192 MiB$/m);
  });

  await t.step("all are", async () => {
    for (const n of [2, 3]) {
      await restart(n, {});
      await isWell(cluster);
    }
    await web.restsOn(1, Runstate.running, SETTLE_MS);
    for (const to of [2, 3, 1]) await arrives(web, to, 1);
    await lives(cluster, { name: "new", on: 1, by: 2 });
    await web.answersOn(1);
  });

  const half = await create("half", 1), whole = await create("whole", 1);
  const cutOff = async ({ vm }: Traveller, point: string, deletestorage: boolean) => {
    await restart(1, { env: { VIRTX_TEST_STOP_AT: `delete.${point}` } });
    const request = cluster.daemon(1).json("DELETE", `/vms/${vm}`, { deletestorage }).catch(() => {});
    await cluster.daemon(1).says("halted at a fault point");
    await cluster.killDaemon(1);
    await request;
  };

  await t.step("back, where a deletion was cut off nothing is lost, and that is told", async () => {
    await cutOff(half, "undefined", false);
    await restart(1, before);
    await restart(1, {});
    await cutOff(whole, "committed", true);
    for (const n of cluster.numbers) await restart(n, before);
    const { degraded } = await (await fetch(`${cluster.daemon(1).url}/readyz`)).json();
    assert.match(String(degraded), /^the journal had 2 records that cannot be read/);
    for (const name of ["half", "whole"]) assert.ok(await exists(cluster, `/vms/ds/${name}.qcow2`));
    await cluster.daemon(1).json("PUT", `/vms/${half.vm}/register`, { host: "" });
    await cluster.daemon(1).json("DELETE", `/vms/${half.vm}`, { deletestorage: true });
    await cluster.host(1).exec(["find", "/vms/xml", "-name", "*.broken", "-delete"]);
    await whole.restsOn(1, Runstate.poweroff, SETTLE_MS);
    await runsOn(whole, 1);
    await arrives(whole, 2, 1, COLD);
    await lives(cluster, { name: "back", on: 1, by: 2 });
    await arrives(web, 2, 1);
    await web.answersOn(2);
    await arrives(uefi, 3, 3, COLD);
    await uefi.restsOn(3, Runstate.poweroff, SETTLE_MS);
    await runsOn(uefi, 3);
  });

  await t.step("and forth", async () => {
    for (const n of cluster.numbers) await restart(n, {});
    await isWell(cluster);
    await lives(cluster, { name: "forth", on: 1, by: 2 });
    await arrives(web, 1, 1);
    await web.answersOn(1);
    await arrives(uefi, 1, 3, COLD);
    await runsOn(uefi, 1);
    await web.powerOff();
    for (const { vm } of [web, whole, uefi]) {
      await cluster.daemon(1).json("DELETE", `/vms/${vm}`, { deletestorage: true });
    }
    await cluster.settled(SETTLE_MS);
    assert.equal(await imagesOf(cluster.host(1)), "");
  });
});

for (const [release, { commit }] of recordings<{ commit: string }>("release.json")) {
  if (release === FIRST_RELEASE) continue;
  Deno.test(
    `${release} shares a secured cluster, and reads what this version writes`,
    (t) => sharesCluster(t, release, commit),
  );
}

async function sharesCluster(t: Deno.TestContext, release: string, commit: string): Promise<void> {
  const before = { executable: await versionBefore(commit) };
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, before);
  await untilJoined(cluster);
  const web = await Traveller.idle(cluster, "web");
  await web.start();
  await cluster.startDaemon(1);
  await cluster.complete();
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const run = async (desk: CliHost, ...lines: string[]) => {
    for (const line of lines) {
      await desk.must(PATTERNS + line);
      await cluster.agreed();
    }
  };
  const create = "virtx vm create --memory 64MiB --disk size=1MiB --name";

  await t.step("a running VM migrates both ways", async () => {
    for (const to of [2, 1]) {
      await arrives(web, to, to);
      await web.restsOn(to, Runstate.running, SETTLE_MS);
    }
  });

  await t.step("either client manages VMs of the other version", async () => {
    for (const [desk, host] of [[one, "virt2"], [two, "virt1"]] as const) {
      await run(
        desk,
        `${create} on-${host} --host ${host}`,
        `virtx vm update on-${host} --memory 96MiB`,
        `virtx vm start on-${host}`,
        `virtx vm migrate on-${host} --host ${desk.host.name}`,
        `virtx vm kill on-${host} --yes`,
        `virtx vm delete on-${host} --storage --now --yes`,
      );
    }
    await isWell(cluster);
  });

  await t.step("a create that is forwarded to the release avoids the disk of an earlier VM", async () => {
    await run(one, `${create} reused --host virt2`, "virtx vm delete reused --yes");
    await run(one, `${create} reused --host virt2`);
    assert.match(await one.must("virtx vm get reused"), /reused[/.]disk1\.qcow2/);
    await run(one, "virtx vm delete reused --storage --now --yes");
  });

  await t.step("the release runs a tuned VM, and continues from its memory snapshot", async () => {
    await run(
      one,
      `${create} tuned --host virt1 --cpus 2 --cpu-model maximum --net bridge=br0 --os windows`,
      "put tuned 0 4 && virtx vm start tuned && virtx snapshot create tuned one --memory",
      // 0.2.0 cannot read overlays with subclusters.
      `qemu-img info -U /vms/ds/tuned/*.layer-*.qcow2 | grep 'extended l2: ${release !== "0.2.0"}'`,
      "virtx vm migrate tuned --host virt2",
    );
    await run(
      two,
      "virtx snapshot revert tuned one --yes && virtx vm kill tuned --yes",
      "virtx vm update tuned --description kept && virtx snapshot delete tuned one --yes && has tuned 0 4",
      "virtx vm migrate tuned --host virt1",
    );
    assert.match(await one.must("virtx vm modernize tuned"), /up to date/);
    assert.doesNotMatch(await one.must("virtx vm export tuned"), /queues/);
  });

  await t.step("after a downgrade, snapshots, backups, trash, HA and tokens still work", async () => {
    await run(
      one,
      `${create} kept --host virt1 --custom team=blue && put kept 0 1`,
      "virtx snapshot create kept one && put kept 0 2 && virtx vm backup kept",
      "virtx ha enable kept --class home --accept-no-watchdog",
      `${create} gone --host virt1 && put gone 0 3 && virtx vm delete gone --storage --yes`,
      "virtx token create blue --role operator --custom team=blue --max-vms 3 -q > token",
    );
    await cluster.startDaemon(1, before);
    await cluster.complete();
    await isWell(cluster);
    await run(
      one,
      "virtx operation list --vm kept | grep completed",
      "virtx ha status | grep kept",
      "curl -fsSk --oauth2-bearer $(cat token) https://127.0.0.1:8080/vms | grep kept",
      "virtx backup restore kept --name copy --host virt1 && has copy 0 2",
      "virtx snapshot revert kept one --yes && has kept 0 1",
      "virtx trash restore gone && has gone 0 3",
    );
    await web.powerOff();
  });
}
