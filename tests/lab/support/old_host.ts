// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";

export const IMAGES = "/var/lib/libvirt/images";
export const POOL = "/vms/ds/images";

/** A lab host with VMs that virsh has defined. */
export class OldHost {
  constructor(readonly host: LabHost) {}

  /** Returns both outputs. */
  async sh(script: string, stdin = ""): Promise<string> {
    const line = `mkdir -p ${IMAGES}; cd ${IMAGES}; ln -sf virtxd /usr/local/bin/virtx; exec 2>&1; ${script}`;
    const { code, stdout } = await this.host.run(["bash", "-ec", line], { stdin, timeoutMs: 300_000 });
    assert.equal(code, 0, `${script}\n${stdout}`);
    return stdout;
  }

  /** Each disk is qcow2, and begins with the pattern 1. `POOL:NAME` is a volume. */
  async define(name: string, ...files: readonly string[]): Promise<void> {
    const disks: string[] = [];
    for (const [at, source] of files.entries()) {
      const [file, pool] = source.split(":").reverse();
      await this.sh(`qemu-img create -f qcow2 ${file} 8M; qemu-io -c 'write -P 1 0 64k' ${file}`);
      disks.push(`<disk type='${pool ? "volume" : "file"}'><driver name='qemu' type='qcow2' cache='none'/>
        <source ${pool ? `pool='${pool}' volume='${file}'` : `file='${IMAGES}/${file}'`}/>
        <target dev='vd${"abcd"[at]}'/></disk>`);
    }
    await this.sh(
      "virsh define /dev/stdin",
      `<domain type='qemu'><name>${name}</name><memory unit='MiB'>64</memory>
      <os><type arch='x86_64' machine='pc'>hvm</type></os><cpu mode='maximum'/>
      <devices>${disks.join("")}</devices></domain>`,
    );
    await this.eventually(`virtx vm get ${name}`);
  }

  async eventually(script: string): Promise<void> {
    await until(script, () => this.sh(script).catch(() => undefined), 90_000, 1_000);
  }

  /** Has the guest's QEMU write a pattern to its first disk. */
  async write(vm: string, pattern: number): Promise<void> {
    const io =
      `virsh qemu-monitor-command ${vm} --hmp 'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend`;
    await this.sh(`${io} "write -P ${pattern} 0 64k"'; ${io} flush'`);
  }

  /** Checks the file that libvirt has as the first disk. */
  async assertPattern(vm: string, pattern: number): Promise<void> {
    await this.sh(
      `file=$(virsh domblklist $(virtx vm get ${vm} -o 'template={uuid}') | awk '/vda/ { print $2 }')
      qemu-io -r -U -c 'read -P ${pattern} 0 64k' $file`,
    );
  }

  async diskIds(vm: string): Promise<readonly string[]> {
    const ids = (await this.sh(`virtx vm get ${vm} -o json`)).match(/"id": "[^"]+"/g);
    assert.ok(ids);
    return ids;
  }
}
