// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { KeptDisk, TrashedVm } from "../../../../lib/model/api.gen.ts";
import { UNTIL_EMPTIED } from "../../../../lib/model/storage/trash.ts";
import { allDisks, type Vmdef } from "../../../../lib/model/vm.ts";
import { startNetworkAgent } from "../../../lab/support/network_agent.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";

Deno.test("a switchover and back changes nothing, and opens no firewall unasked", async (t) => {
  await using sites = await TwoSites.up();
  await using _agentA = await startNetworkAgent(sites.desk(1).host);
  await using _agentB = await startNetworkAgent(sites.desk(2).host);
  const a = sites.desk(1);
  const b = sites.desk(2);
  const create = (name: string, flags: string) =>
    a.must(`virtx vm create --name ${name} --cpu-model maximum --memory 64MiB ${flags}`);
  const replicate = (name: string, flags = "") =>
    a.must(`virtx vm replicate ${name} --to b --every 1d ${flags} && virtx replica sync ${name}`);
  const switchOver = (n: number, name: string, flags = "") =>
    sites.desk(n).must(`virtx vm switchover ${name} --force --yes ${flags} 2>&1`);
  const exported = (n: number, name: string) => sites.desk(n).must(`virtx vm export ${name}`);
  const trashOf = async (vm: string) =>
    (await sites.hosts.daemon(1).json<{ items: TrashedVm[] }>("GET", "/trash")).items
      .filter(({ name, kind }) => name === vm && kind === "vm");

  await t.step("replaced, thick, unmanaged and read-only disks, and CDs", async () => {
    await a.must(
      "cd /vms/ds && mkdir -p old/data && qemu-img create -f qcow2 old/data/erp.qcow2 2M && " +
        "truncate -s 1M shared.raw tools.iso",
    );
    await create(
      "erp",
      "--disk size=8MiB,provisioning=thick --disk size=2MiB --disk /vms/ds/shared.raw,readonly=yes " +
        "--disk size=2MiB --disk /vms/ds/old/data/erp.qcow2 --disk /vms/ds/tools.iso --firmware uefi --tpm",
    );
    await a.must("virtx vm update erp --remove-disk /vms/ds/erp/disk1.qcow2 --storage --yes");
    await a.must("virtx vm update erp --disk size=2MiB");
    const before = await a.must("virtx vm export erp | tee erp.yaml");
    await replicate("erp");
    await switchOver(1, "erp");
    assert.equal(await a.must("find /vms/ds -name erp.qcow2"), "");
    assert.deepEqual(await trashOf("erp"), []);
    assert.match(
      await exported(2, "erp"),
      /thick[^]*erp\/disk2[^]*erp\/erp.qcow2[^]*unmanaged[^]*erp\/disk1/,
    );

    const thick = "/vms/ds/erp/disk0.qcow2";
    const reserved = await b.must(`du -k ${thick}`);
    assert.ok(parseInt(reserved) >= 8_192, reserved);
    const length = await b.must(`stat -c %s ${thick}`);
    await b.must(`qemu-io -c 'write -P 5 0 8M' ${thick} && qemu-img check ${thick}`);
    assert.equal(await b.must(`stat -c %s ${thick}`), length);
    await b.must("qemu-io -c 'write -P 7 0 1M' /vms/ds/erp/erp.qcow2");

    await a.must("virtx replica delete erp --yes");
    await b.must("virtx replica sync erp");
    await switchOver(2, "erp");
    assert.equal(await exported(1, "erp"), before);
    await a.must("virtx apply erp.yaml --dry-run");
    await a.must(
      `qemu-io -r -c 'read -P 7 0 1M' /vms/ds/old/data/erp.qcow2 && qemu-io -r -c 'read -P 5 0 8M' ${thick}`,
    );
  });

  await t.step("a linked disk returns whole, and a file that took another disk's path stays", async () => {
    await a.must("qemu-img create -f qcow2 base.qcow2 2M && qemu-io -c 'write -P 3 0 1M' base.qcow2");
    await a.must("virtx image add base ./base.qcow2");
    await create("app", "--disk image=base,linked=yes --disk /vms/ds/appdata.qcow2,size=1MiB");
    const before = await exported(1, "app");
    await replicate("app");
    await switchOver(1, "app");
    assert.equal(await exported(2, "app"), before);
    await a.must("echo other > /vms/ds/appdata.qcow2");
    assert.match(await switchOver(2, "app"), /appdata.qcow2 returns as/);
    assert.equal(await exported(1, "app"), before.replace("appdata", "app/appdata"));
    assert.equal(await a.must("cat /vms/ds/appdata.qcow2"), "other\n");
    await a.must("qemu-io -r -c 'read -P 3 0 1M' /vms/ds/app/disk0.qcow2");
  });

  await t.step("snapshots, also of an unmanaged disk, stay in the trash until it is emptied", async () => {
    const vm = await sites.replicatedVm("web");
    await vm.must("vm kill --yes");
    await vm.must(
      "vm update --disk /vms/ds/web/b.qcow2,management=unmanaged,provisioning=none --deletion-protection yes",
    );
    await vm.must("snapshot create one");
    const saved = vm.content;
    await vm.must("vm start");
    await vm.write();
    const before = await exported(1, "web");
    const answer = await switchOver(1, "web");
    vm.at = 2;
    await vm.write();
    await switchOver(2, "web");
    vm.at = 1;
    await vm.check("after the round trip");
    assert.equal(await exported(1, "web"), before);
    const [entry] = await trashOf("web");
    assert.equal(entry?.until, UNTIL_EMPTIED);
    await a.must(
      `virtx trash restore ${entry.id} --name past && virtx vm update past --deletion-protection no`,
    );
    await a.must("virtx snapshot revert past one --yes --no-start");
    await (await vm.copy("past", saved)).check("the snapshot");
    assert.match(answer, /snapshots stay behind \(one\)[^]*until you empty it/);
  });

  await a.must("virtx network create lan --subnet 10.77.0.0/24 && virtx firewall create ssh --in tcp:22");
  await b.must("virtx network create lan --subnet 10.77.0.0/24 && virtx firewall create ssh --in tcp:22");
  await b.must("virtx network create dr --subnet 10.78.0.0/24");

  await t.step("mapped NICs get their networks, groups and addresses back", async () => {
    await create("gate", "--disk size=1MiB --net lan,firewall=ssh,ip=10.77.0.9 --net bridge=br0,mtu=1400");
    const before = await exported(1, "gate");
    await replicate("gate", "--net lan=dr --net br0=dr");
    assert.match(await switchOver(1, "gate"), /cannot have its fixed address 10.77.0.9 on dr/);
    assert.match(await exported(2, "gate"), /managed: dr[^]*ssh[^]*managed: dr/);
    await switchOver(2, "gate");
    assert.equal(await exported(1, "gate"), before);
    assert.deepEqual((await sites.replica(1, "gate"))?.networks, { lan: "dr", br0: "dr" });

    await a.must("virtx vm replicate gate --net lan=bridge:br0");
    await sites.refuses(1, "virtx vm switchover gate --yes", /on br0 is weaker.*--allow-weaker-firewall/s);
    const answer = await switchOver(1, "gate", "--allow-weaker-firewall");
    await switchOver(2, "gate");
    assert.equal(await exported(1, "gate"), before);
    assert.match(answer, /on br0 is weaker/);
  });

  await t.step("a group that comes from a tag must filter at the remote too", async () => {
    await create("db", "--disk size=1MiB --net lan --tag role=db --start");
    await replicate("db");
    await a.must("virtx firewall create db --in tcp:5432 --tag role=db");
    const dryRun = () => a.must("virtx vm switchover db --dry-run 2>&1");
    assert.match(await dryRun(), /dry run fails.*no group filters it, instead of db/);
    await sites.refuses(1, "virtx vm switchover db --check", /no group filters it/);
    await b.must("virtx firewall create sql --in tcp:5432 --tag role=db");
    assert.doesNotMatch(await dryRun(), /fails|weaker/);
    await a.must("virtx replica sync db");
    assert.doesNotMatch(await b.must("virtx replica get db"), /is weaker/);
    await b.must("virtx firewall create admin --in tcp:22 --tag role=db");
    const guest = await a.must("virsh list");
    await sites.refuses(1, "virtx vm switchover db --force --yes", /more inbound traffic \(tcp:22\)/);
    assert.equal(await a.must("virsh list"), guest);
    await a.must("virtx vm kill db --yes && virtx replica sync db");
    for (const desk of [a, b]) {
      assert.match(await desk.must("virtx replica get db"), /is weaker/);
      assert.match(await desk.must("virtx replica list"), /weakens/);
    }
    await sites.hosts.killDaemon(1);
    assert.match(await b.must("virtx replica promote db --confirm-down --no-start --yes"), /is weaker/);
    assert.match(await exported(2, "db"), /link: down/);
    await b.shows("virtx problem list -o json", /nic_disconnected/);
  });
});

Deno.test("a disk keeps its ID, owner, management, keep and former paths at a remote", async (t) => {
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  const create = (team: string) =>
    "virtx vm create --name db --cpu-model maximum --memory 64MiB --disk size=2MiB,name=root " +
    `--disk size=2MiB,name=data,keep=yes --tag team=${team}`;
  await a.must("qemu-img create -f qcow2 /vms/ds/adopted.qcow2 2M");
  const uuid = (await a.must(`${create("blue")} --disk /vms/ds/adopted.qcow2,name=old -q`)).trim();
  const disksAt = async (n: number, vm = uuid) =>
    allDisks((await sites.hosts.daemon(n).json<{ def: Vmdef }>("GET", `/vms/${vm}`)).def);
  const identitiesAt = async (n: number) =>
    (await disksAt(n)).map(({ id, label, man, keep }) => ({ id, label, man, keep }));
  const keptAt = async (n: number) =>
    (await sites.hosts.daemon(n).json<{ items: KeptDisk[] }>("GET", "/kept-disks")).items;
  const identities = await identitiesAt(1);
  assert.ok(identities.every(({ id }) => id));
  await a.must("virtx vm export db > /vms/ds/first.yaml");
  await a.must("virtx vm move-disk db /vms/ds/db/disk0.qcow2 /vms/ds/db/moved.qcow2");
  await b.must(`cat > /vms/ds/first.yaml << 'END'\n${await a.must("cat /vms/ds/first.yaml")}END`);
  await a.must("virtx vm replicate db --to b --every 1d && virtx replica sync db");

  /** The export from before the move has the first paths, which must still mean these disks. */
  const requireSameDisks = async (n: number, pattern: number) => {
    const desk = sites.desk(n);
    const disks = await disksAt(n);
    await desk.must("virtx apply /vms/ds/first.yaml --yes");
    assert.deepEqual(await disksAt(n), disks);
    assert.deepEqual(await identitiesAt(n), identities);
    for (const { path } of disks) {
      await desk.must(`qemu-io -c 'read -P ${pattern} 0 64k' -c 'write -P ${pattern + 1} 0 64k' ${path}`);
    }
    assert.deepEqual([await keptAt(1), await keptAt(2)], [[], []]);
  };

  await t.step("through a switchover to a cluster where its paths are taken", async () => {
    await b.must("mkdir /vms/ds/db && echo other | tee /vms/ds/adopted.qcow2 /vms/ds/db/disk1.qcow2");
    await a.must("virtx vm switchover db --yes");
    await requireSameDisks(2, 0);
    assert.equal(await b.must("cat /vms/ds/adopted.qcow2 /vms/ds/db/disk1.qcow2"), "other\nother\n");
  });

  await t.step("and back", async () => {
    await b.must("virtx replica sync db && virtx vm switchover db --yes");
    await requireSameDisks(1, 1);
  });

  await t.step("through a promotion, after which the outdated disk is not kept", async () => {
    await a.must("virtx replica sync db");
    await b.must("virtx replica promote db --no-start --yes");
    await a.must("virtx replica failback db --yes");
    await requireSameDisks(2, 2);
  });

  await t.step("and into the next VM of its team, while the unmanaged disk stays", async () => {
    const [, data, old] = await disksAt(2);
    await b.must("virtx replica delete db --yes && virtx vm delete db --storage --now --yes");
    assert.deepEqual((await keptAt(2)).map(({ path, teams }) => [path, teams]), [[data?.path, [
      "team=blue",
    ]]]);
    await b.must(`qemu-io -c 'read -P 3 0 64k' ${old?.path}`);
    assert.match(await b.must(`${create("red")} --dry-run 2>&1`), /belongs to team=blue/);
    const [, inherited] = await disksAt(2, (await b.must(`${create("blue")} -q`)).trim());
    assert.deepEqual([inherited?.id, inherited?.path], [data?.id, data?.path]);
    await b.must(`qemu-io -c 'read -P 3 0 64k' ${data?.path}`);
  });
});
