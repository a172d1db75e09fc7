// SPDX-License-Identifier: GPL-2.0-or-later
import { lunId } from "../../../lib/model/storage/pool.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { LoopDevice } from "../../support/loop_device.ts";
import type { LabCluster } from "./lab_cluster.ts";

/** How a host of the lab gets a LUN: $1 its path, $2 the minor number, $3 its identifier, $4 its sectors. */
const MAP = `
mkdir -p /dev/mapper
mountpoint -q /dev/mapper || mount -t tmpfs lab /dev/mapper
facts=/sys/devices/virtual/block/loop$2
mountpoint -q "$facts" || mount -t tmpfs lab "$facts"
mkdir -p "$facts/holders" "$facts/slaves"
printf '%s\\n' "$3" > "$facts/wwid"
echo "$4" > "$facts/size"
printf 'MAJOR=7\\nMINOR=%s\\nDEVNAME=loop%s\\n' "$2" "$2" > "$facts/uevent"
rm -f "$1"
mknod "$1" b 7 "$2"
`;

/**
 * A LUN that several hosts of a lab can have. Each has a device node of its own for it, as hosts with their
 * own kernels do: QEMU's image lock holds on one node only, so it does not keep two hosts apart. The kernel
 * there tells its identifier.
 */
export class Lun implements AsyncDisposable {
  private constructor(readonly device: LoopDevice, readonly identifier: string, readonly mib: number) {}

  /** @param identifier as in sysfs: "naa.600…" */
  static async create(mib: number, identifier: string): Promise<Lun> {
    return new Lun(await LoopDevice.create(mib), identifier, mib);
  }

  /** Its world-wide name. */
  get name(): string {
    return this.identifier.replace("naa.", "");
  }

  /** Its id in the API. */
  get id(): string {
    return lunId(this.name);
  }

  /** Names the one host that may use it. */
  async assign(cluster: LabCluster, n: number): Promise<void> {
    await cluster.daemon(n).json("PUT", `/storage/${this.id}/host`, { host: cluster.uuid(n) });
  }

  /** Writes to all of its blocks. With `partitioned`, the first one reads as a partition table. */
  async fill({ partitioned = false } = {}): Promise<void> {
    const bytes = new Uint8Array(this.mib << 20).fill(1);
    if (partitioned) bytes.set([0x55, 0xaa], 510);
    using file = await Deno.open(this.device.path, { write: true });
    for (let at = 0; at < bytes.length;) at += await file.write(bytes.subarray(at));
    await file.sync();
  }

  /** How many of its MiB have something else than zeros. */
  async filledMiB(): Promise<number> {
    const bytes = await Deno.readFile(this.device.backing);
    return Array.from({ length: this.mib }, (_, at) => bytes.subarray(at << 20, (at + 1) << 20))
      .filter((part) => part.some((byte) => byte !== 0)).length;
  }

  /**
   * Maps it on a host to a path in /dev/mapper, also instead of another one.
   * @param mib the size that the host sees. Default: that of the LUN
   */
  async map(host: LabHost, path: string, mib = this.mib): Promise<void> {
    const minor = this.device.path.slice("/dev/loop".length);
    await host.exec(["sh", "-ec", MAP, "sh", path, minor, this.identifier, String(mib << 11)]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.device[Symbol.asyncDispose]();
  }
}
