// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parsePoolUrl } from "../../../lib/model/network_pool.ts";
import { block, unblock } from "../../../lib/storage/drivers/rbd/blocklist.ts";
import { Connection, FOR_GOOD_S } from "../../../lib/storage/drivers/rbd/connection.ts";
import { evict } from "../../../lib/storage/drivers/rbd/fence.ts";
import { RbdImage } from "../../../lib/storage/drivers/rbd/image.ts";
import { loadLibrbd } from "../../../lib/storage/drivers/rbd/librbd.ts";
import type { Ceph } from "../../../scripts/lab/ceph.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";

/** Replaced guests write to a block of their own, so that no later write hides theirs. */
export const OFFSET = { rightful: 512, stale: 4_096 } as const;

/** A VM with one RBD disk. */
export interface CheckedVm {
  readonly uuid: string;
  readonly device: string;
  readonly image: RbdImage;
  /** The bytes that its disk must have at {@link OFFSET}. */
  readonly expected: { rightful: number; stale: number };
}

/** Sees who has written to the disks of many VMs. It reads RADOS objects, and starts no process for that. */
export class RbdChecker extends AsyncDisposableStack {
  readonly vms: CheckedVm[] = [];

  private constructor(private readonly connection: Connection) {
    super();
    this.use(connection);
  }

  static async open({ login: { url, key } }: Ceph): Promise<RbdChecker> {
    return new RbdChecker(await Connection.open(loadLibrbd(), parsePoolUrl(url), key));
  }

  /** Adds a VM that runs on this host. */
  async add(host: LabHost, uuid: string): Promise<void> {
    const xml = await host.exec(["virsh", "dumpxml", uuid]);
    const [, name = "", alias] = /protocol='rbd' name='\w+\/([^']+)'[^]*?<alias name='([^']+)'/.exec(xml) ??
      [];
    this.vms.push({
      uuid,
      device: `/machine/peripheral/${alias}/virtio-backend`,
      image: this.use(await RbdImage.open(this.connection, name)),
      expected: { rightful: 0, stale: 0 },
    });
  }

  /** Has the QEMUs on a host run a command of qemu-io. */
  async io(host: LabHost, vms: readonly CheckedVm[], command: string): Promise<void> {
    if (vms.length === 0) return;
    const lines = vms.map(({ uuid, device }) =>
      `qemu-monitor-command ${uuid} --hmp 'qemu-io -d ${device} "${command}"'`
    );
    // After a partition, a guest hangs until TCP retransmits, and a request for statistics holds its lock.
    const { code, stdout, stderr } = await until("libvirt's locks of the guests", async () => {
      const output = await host.run(["virsh", lines.join(";")], { timeoutMs: 300_000 });
      return output.stderr.includes("cannot acquire state change lock") ? undefined : output;
    }, 300_000);
    assert.ok(code === 0 && !/error/i.test(stdout + stderr), stdout + stderr);
  }

  async read({ image }: CheckedVm): Promise<CheckedVm["expected"]> {
    const bytes = await this.connection.read(`rbd_data.${image.id}.${"0".repeat(16)}`);
    return { rightful: bytes?.[OFFSET.rightful] ?? 0, stale: bytes?.[OFFSET.stale] ?? 0 };
  }

  /** No acknowledged write is lost, and no replaced guest has written. */
  async verify(): Promise<void> {
    for (const vm of this.vms) assert.deepEqual([vm.uuid, await this.read(vm)], [vm.uuid, vm.expected]);
  }

  /** Lifts the eviction of a client until the result is disposed. */
  async admit({ image }: CheckedVm, client: string): Promise<AsyncDisposable> {
    await unblock(this.connection, client);
    return {
      [Symbol.asyncDispose]: async () => {
        await block(this.connection, [client], FOR_GOOD_S);
        await evict(image, [client]); // it may have got the lock back
      },
    };
  }
}
