// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { run } from "../../../scripts/command.ts";
import { type Ceph, CEPH_POOL, RBD } from "../../../scripts/lab/ceph.ts";
import { installButtonGuest } from "./button_guest.ts";
import { CliHost } from "./cli_host.ts";
import type { LabCluster } from "./lab_cluster.ts";

/** An administrator's shell in a lab with Ceph, and ways to see what guests have on their disks. */
export class CephDesk {
  private constructor(readonly cli: CliHost, readonly ceph: Ceph) {}

  /** Adds the pool, and the image `small` of 32 MiB, whose guest is up at once. */
  static async set(cluster: LabCluster, ceph: Ceph, n = 1): Promise<CephDesk> {
    const cli = await CliHost.set(cluster, n), { url, key } = ceph.login;
    await cli.host.exec(["virtx", "storage", "add", url], { stdin: key, timeoutMs: 300_000 });
    await installButtonGuest(cli.host, "/vms/ds/small.qcow2");
    await cli.must("virtx image add small /vms/ds/small.qcow2");
    await cli.shows(`virtx storage check ${RBD} && echo usable`, /^usable$/m);
    return new CephDesk(cli, ceph);
  }

  /** Creates a VM from that image on virt1, with 64 MiB in the pool. Returns its UUID. */
  async create(name: string, flags = ""): Promise<string> {
    const usual =
      `--host virt1 --cpu-model maximum --memory 64MiB --image small --disk size=64MiB,pool=${RBD}`;
    return (await this.cli.must(`virtx vm create -q --name ${name} ${usual} ${flags}`)).trim();
  }

  /** Has the QEMU of a VM on host n run commands of qemu-io on a disk. It does not report failures. */
  async io(n: number, vm: string, commands: readonly string[], disk = 0): Promise<void> {
    const host = this.cli.cluster.host(n);
    const [, alias] =
      [...(await host.exec(["virsh", "dumpxml", vm])).matchAll(/<disk [^]*?<alias name='([^']+)'/g)][disk] ??
        [];
    const lines = commands.map((command) =>
      `qemu-monitor-command ${vm} --hmp 'qemu-io -d /machine/peripheral/${alias}/virtio-backend "${command}"'`
    );
    await host.exec(["virsh", lines.join(";")], { timeoutMs: 300_000 });
  }

  /** Fills the second MiB of a disk with a byte. */
  write(n: number, vm: string, byte: number, disk = 0): Promise<void> {
    return this.io(n, vm, [`write -P ${byte} 1M 1M`], disk);
  }

  /** Asserts what an image has there. */
  async has(image: string, byte: number): Promise<void> {
    assert.ok(await this.holds(image, byte), `${image} lacks ${byte}`);
  }

  async holds(image: string, byte: number): Promise<boolean> {
    const read = [
      "qemu-io",
      "-r",
      "-f",
      "raw",
      "-c",
      `read -P ${byte} 1M 1M`,
      `rbd:${CEPH_POOL}/${image}:conf=${this.ceph.config}`,
    ];
    const { code, stdout, stderr } = await run(read, { timeoutMs: 300_000 });
    assert.ok(code === 0 || stdout.includes("Pattern verification failed"), `${image}: ${stdout}${stderr}`);
    return code === 0;
  }

  async refuses(line: string, why: RegExp): Promise<void> {
    const { code, stdout, stderr } = await this.cli.sh(line);
    assert.match((stderr + stdout).replace(/\s+/g, " "), why);
    assert.notEqual(code, 0);
  }

  /** For each backup of a VM, which disks are increments. */
  async increments(vm: string): Promise<readonly (readonly boolean[])[]> {
    const backups: { disks: { parent: string | null }[] }[] = JSON.parse(
      await this.cli.must(`virtx backup list ${vm} -o json`),
    );
    return backups.map(({ disks }) => disks.map(({ parent }) => Boolean(parent)));
  }
}
