// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

const SHARED = `virtxd-test-${crypto.randomUUID()}`;

/** Parts of a domain, and why it cannot move while it runs. An emulated guest cannot have invtsc. */
const CASES: readonly { name: string; cpu?: string; device?: string; why?: RegExp }[] = [
  { name: "no-invtsc", cpu: "<cpu mode='maximum'><feature policy='disable' name='invtsc'/></cpu>" },
  { name: "all-emulated", cpu: "<cpu mode='maximum' migratable='off'/>" },
  {
    name: "peer",
    device: `<shmem name='${SHARED}' role='peer'><model type='ivshmem-plain'/></shmem>`,
    why: /ivshmem|shared memory/,
  },
];

Deno.test("a dry run agrees with libvirt on what prevents a live migration", async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  for (const { name, cpu = "", device = "", why } of CASES) {
    await t.step(name, async () => {
      await cli.must(`set -e; qemu-img create -q -f qcow2 /vms/ds/${name}.qcow2 8M
        echo "<domain type='qemu'><name>${name}</name><memory>65536</memory><os><type>hvm</type></os>${cpu}
          <devices><disk type='file'><driver type='qcow2' cache='none'/><source file='/vms/ds/${name}.qcow2'/>
          <target dev='vda'/></disk>${device}</devices></domain>" >vm.xml
        virsh define vm.xml; virsh start ${name}; rm -f /dev/shm/${SHARED}`);
      await cli.shows(`virtx vm get ${name} --state`, /running/);
      const migrate = `virtx vm migrate ${name} --host virt2`;
      if (why === undefined) return void await cli.must(`${migrate} --dry-run && ${migrate}`);
      const snapshot = `virtx snapshot create ${name} warm --memory`;
      // libvirt makes the same checks before it saves a guest.
      for (const line of [`virsh save ${name} /tmp/saved`, `${migrate} --dry-run`, migrate, snapshot]) {
        const { code, stdout, stderr } = await cli.sh(line);
        assert.notEqual(code, 0, line);
        assert.match(stdout + stderr, why);
      }
      await cli.must(`virtx vm kill ${name} --yes && ${migrate}`);
    });
  }
});
