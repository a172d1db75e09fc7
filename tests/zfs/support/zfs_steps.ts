// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { installVirtxd } from "../../../scripts/lab/bare_host.ts";
import type { Lab } from "../../../scripts/lab/lab.ts";
import { SECOND_DISK } from "../../../scripts/lab/real_machine.ts";
import { diagnosisOf, manualBlock } from "../../stock/support/manual_steps.ts";
import type { StockHost } from "../../stock/support/stock_host.ts";
import { StockVm } from "../../stock/support/stock_vm.ts";

const PAGE = "storage/zfs.md";

export interface ZfsServer {
  readonly lab: Lab;
  readonly one: StockHost;
}

async function zfsFindings(host: StockHost): Promise<Record<"problems" | "advice" | "remedies", string[]>> {
  const { problems, advice } = await diagnosisOf(host);
  const ofZfs = advice.filter(({ what }) => what.includes("ZFS"));
  return {
    problems: problems.map(({ what }) => what),
    advice: ofZfs.map(({ what }) => what),
    remedies: [...problems, ...ofZfs].map(({ todo = "" }) => todo),
  };
}

export const ZFS_STEPS: Readonly<Record<string, (server: ZfsServer) => Promise<void>>> = {
  async "the manual's steps make datasets for /vms and a pool"({ one }) {
    await installVirtxd(one.host);
    await one.must(`mkdir -p /etc/virtxd; echo 'domain-type = "qemu"' >/etc/virtxd/virtxd.toml
      modprobe zfs; zpool create tank ${SECOND_DISK}`);
    await one.must(manualBlock(PAGE, "virtxd install"));
    await one.must(manualBlock(PAGE, "storage add").replace("2T", "3G"));
  },

  async "doctor names bad settings, and its commands correct them"({ one }) {
    await one.must(
      "zfs set sync=disabled direct=standard recordsize=1M compression=off dedup=on tank/vms/bulk",
    );
    const { problems, advice, remedies } = await zfsFindings(one);
    assert.match(problems.join("\n"), /^The ZFS dataset tank\/vms\/bulk has sync=disabled[^\n]*$/);
    assert.deepEqual(advice.map((what) => /cache|\w+(?==)/.exec(what)?.[0]).sort(), [
      "cache",
      "compression",
      "dedup",
      "direct",
      "recordsize",
    ]);
    await one.must(remedies.join("\n"));
    assert.deepEqual(await zfsFindings(one), { problems: [], advice: [], remedies: [] });
  },

  async "cluster test passes on both datasets"({ one }) {
    assert.match(await one.virtx("cluster test --cpu-model qemu64"), /bulk/);
  },

  async "a guest keeps its data through increments and a move, with and without real O_DIRECT"({ one }) {
    await one.must("zfs set direct=standard tank/vms/bulk");
    await using vm = await StockVm.create(one, "files", "--start");
    assert.match(await one.must(`virsh dumpxml ${vm.uuid}`), /cache='none'/);
    await vm.write();
    await vm.backUp("full");
    await vm.write();
    await vm.backUp("incremental");
    await vm.virtx(`vm move-disk @ ${await vm.topFile()} bulk`);
    assert.match(await vm.topFile(), /^\/vms\/ds\/bulk\//);
    await vm.write();
    await vm.checkContent();
  },

  async "a copy of a raw disk keeps its holes, and the data that ZFS has not synced yet"({ one }) {
    await one.virtx(
      "vm create --name sparse --memory 64MiB --cpu-model qemu64 --disk /vms/ds/sparse.raw,size=1GiB",
    );
    await one.must("qemu-io -f raw -t unsafe -c 'write -P 7 512M 1M' /vms/ds/sparse.raw");
    await one.virtx("vm move-disk sparse /vms/ds/sparse.raw bulk");
    const mapped = await one.must(`disk=$(find /vms/ds/bulk -name 'sparse*.raw'); zpool sync
      qemu-io -r -f raw -c 'read -q -P 7 512M 1M' $disk >&2
      qemu-img map -f raw --output json $disk`);
    const extents: { data: boolean; length: number }[] = JSON.parse(mapped);
    assert.deepEqual(extents.filter(({ data }) => data).map(({ length }) => length), [2 ** 20]);
  },

  async "a dataset's quota is its free space, and refuses a thick disk that is larger"({ one }) {
    const { code, stdout, stderr } = await one.attempt(
      "vm create --name thick --memory 64MiB --disk size=4GiB,pool=bulk,prov=thick",
    );
    assert.match(stdout + stderr, /free/);
    assert.notEqual(code, 0);
  },

  async "a thick disk takes no space, and its creation says so"({ one }) {
    const { code, stdout, stderr } = await one.attempt(
      "vm create --name thick --memory 64MiB --cpu-model qemu64 --disk size=1GiB,pool=bulk,prov=thick",
    );
    assert.equal(code, 0, stderr);
    assert.ok(Number(await one.must("zpool sync; du -sm /vms/ds/bulk/thick | cut -f1")) < 16);
    assert.match(stdout + stderr, /a thick disk reserves no space on ZFS/);
  },

  async "a flushed write survives a power cut, and the datasets are back at boot"({ lab, one }) {
    await using vm = await StockVm.create(one, "power", "--start");
    await vm.write();
    await one.must("sync --file-system /"); // the host's own disk, with libvirt's definition
    await vm.write();
    await one.host.crash();
    await lab.boot(one.host);
    await one.reconnect();
    await one.shows("virtx storage list", /bulk +ok/);
    await vm.virtx("vm start @");
    await vm.checkContent();
  },
};
