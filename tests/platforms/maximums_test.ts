// SPDX-License-Identifier: GPL-2.0-or-later
/** The documented maximums on this machine's libvirt and QEMU. The guests have only their firmware. */
import assert from "node:assert/strict";
import { SAFE_CHAIN_MAX, STARTABLE_CHAIN_MAX } from "../../lib/model/storage/chain_limit.ts";
import { SNAPSHOTS_MAX } from "../../lib/model/storage/snapshot.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

Deno.test("VMs at the documented maximums start, migrate and are backed up", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const hasChainLimit = /^(10\.(8|9|10)|11)\./.test(await cli.must("virsh --version"));
  const create = async (name: string, flags: string): Promise<string> =>
    (await cli.must(`virtx vm create --name ${name} --host virt1 --memory 128MiB -q ${flags}`)).trim();
  const refused = async (line: string, why: RegExp): Promise<void> => {
    const { code, stdout, stderr } = await cli.sh(line);
    assert.notEqual(code, 0, line);
    assert.match(stdout + stderr, why);
  };
  /** Leaves a running VM off on virt1. */
  const exercise = async (vm: string): Promise<void> => {
    await cli.must(`virtx vm backup ${vm}`);
    await cli.must(`virtx vm migrate ${vm} --host virt2`);
    await cli.must(`virtx vm kill ${vm} --yes && virtx vm start ${vm} --host virt1`);
    await cli.must(`virtx vm kill ${vm} --yes`);
  };

  for (
    const [firmware, bus] of [["bios", "virtio"], ["uefi", "virtio"], ["bios", "scsi"], ["uefi", "sata"]]
  ) {
    await t.step(`21 ${bus} disks and 8 NICs with ${firmware}, a watchdog and cloud-init`, async () => {
      const disk = `--disk size=8MiB,bus=${bus} `;
      const nic = "--net bridge=br0 ";
      const vm = await create(
        `${firmware}-${bus}`,
        `--firmware ${firmware} ${disk.repeat(21)} ${nic.repeat(8)} --watchdog reset --user me --start`,
      );
      assert.equal((await cli.must(`virsh domblklist ${vm}`)).match(/\.qcow2/g)?.length, 21);
      assert.equal((await cli.must(`virsh domiflist ${vm}`)).match(/br0/g)?.length, 8);
      await refused(`virtx vm update ${vm} ${disk}`, /at most 2[01]/);
      await refused(`virtx vm update ${vm} --net bridge=br0,mac=52:54:00:00:00:09`, /at most 8/);
      await cli.must(`virtx snapshot create ${vm} all`);
      await exercise(vm);
    });
  }

  await t.step("a disk of 64 TiB, a name of 32 characters and 64 custom fields", async () => {
    const fields = Array.from({ length: 64 }, (_, index) => `--custom field${index}=x`).join(" ");
    const vm = await create("n".repeat(32), `--disk size=64TiB ${fields} --start`);
    assert.match(await cli.must(`virsh domblkinfo ${vm} vda`), new RegExp(`Capacity: +${64 * 2 ** 40}`));
    await cli.must(`virtx snapshot create ${vm} large && virtx vm migrate ${vm} --host virt2`);
    await cli.must(`virtx vm kill ${vm} --yes`);
  });

  await create("original", "--disk size=8MiB");
  await cli.must("virtx vm template original base");
  for (
    const [name, flags, files] of [
      ["linked", "--template base --linked", 2],
      ["plain", "--disk size=8MiB", 1],
    ] as const
  ) {
    await t.step(`all snapshots of a ${name} VM`, async () => {
      const vm = await create(name, `${flags} --start`);
      const most = hasChainLimit ? SAFE_CHAIN_MAX - files : SNAPSHOTS_MAX;
      await cli.must(`virtx vm backup ${vm}`); // its bitmap makes QEMU's answers deeper
      for (let count = 1; count <= most; count++) {
        const said = await cli.must(
          `virtx snapshot create ${vm} s${count} ${count === most ? "--memory" : ""} 2>&1`,
        );
        assert.equal(said.includes("Debian 13"), count + files > SAFE_CHAIN_MAX, said);
      }
      const why = hasChainLimit ? /22 layers, but libvirt \S+ supports at most 21/ : /at most 32 snapshots/;
      await refused(`virtx snapshot create ${vm} more`, why);
      // The deepest answer is that about the disks during a backup. One in pull mode lasts until it is ended.
      await cli.must(`set -e
        echo "<domainbackup mode='pull'><server transport='unix' socket='/tmp/nbd'/></domainbackup>" >pull.xml
        virsh backup-begin ${vm} pull.xml; virsh domblkerror ${vm}; virsh domjobabort ${vm}`);
      await cli.must(`virtx snapshot revert ${vm} s${most} --yes`);
      await exercise(vm);
      await refused(`virtx snapshot create ${vm} more`, why);
      await cli.must(`virtx snapshot delete ${vm} s1 --yes && virtx snapshot create ${vm} more`);
      await cli.must(`virtx vm start ${vm} && virtx vm kill ${vm} --yes`);
    });
  }

  await t.step("all snapshots of 21 disks", async () => {
    const vm = await create("both", "--disk size=8MiB ".repeat(21));
    const most = hasChainLimit ? SAFE_CHAIN_MAX - 1 : SNAPSHOTS_MAX;
    for (let count = 1; count <= most; count++) await cli.must(`virtx snapshot create ${vm} s${count}`);
    await cli.must(`virtx vm start ${vm}`);
    await exercise(vm);
  });

  await t.step("the limit of a chain is libvirt's own", async () => {
    await cli.must(`set -e; qemu-img create -q -f qcow2 1.qcow2 8M
      for n in $(seq ${STARTABLE_CHAIN_MAX}); do qemu-img create -q -f qcow2 -F qcow2 -b $n.qcow2 $((n + 1)).qcow2; done`);
    const start = (
      images: number,
    ): string => `echo "<domain type='qemu'><name>deep</name><memory>65536</memory><os><type>hvm</type></os><devices>
        <disk type='file'><driver type='qcow2'/><source file='$PWD/${images}.qcow2'/><target dev='vda'/></disk>
        </devices></domain>" >deep.xml && virsh create deep.xml && virsh destroy deep`;
    await cli.must(start(STARTABLE_CHAIN_MAX));
    if (hasChainLimit) await refused(start(STARTABLE_CHAIN_MAX + 1), /nesting too deep/);
    else await cli.must(start(STARTABLE_CHAIN_MAX + 1));
  });
});
