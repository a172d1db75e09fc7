// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds out what encrypts a mounted file system, as far as this host can see. */
import { isDefect } from "../diagnostics/defect.ts";
import type { PoolEncryption } from "../model/storage/pool.ts";
import type { Libc } from "../posix/libc.ts";
import type { Mount } from "../posix/mounts.ts";
import { runTool, type Tool } from "../posix/run_tool.ts";

export const ZFS: Tool = { path: "/usr/sbin/zfs", from: "zfsutils-linux", timeoutMs: 5_000, answers: true };
/** cryptsetup gives its devices such UUIDs. Those of dm-verity and dm-integrity also begin with CRYPT. */
const CRYPT_UUID = /^CRYPT-(LUKS\d|PLAIN|LOOPAES|TCRYPT|BITLK|FVAULT2)-/;
/** Devices whose data is in a file or on a server, which may be encrypted. */
const INDIRECT_DEVICE = /^DEVNAME=(loop|nbd|rbd|drbd|zd)\d/m;

type Kernel = Pick<Libc, "findKernelFile" | "kernelNames">;

/** @param run for tests */
export async function encryptionOf(
  kernel: Kernel,
  { type, source, device }: Mount,
  run: typeof runTool = runTool,
): Promise<PoolEncryption> {
  try {
    if (type === "fuse.gocryptfs") return "gocryptfs";
    if (type !== "zfs") return ofDevice(kernel, `/sys/dev/block/${device}`);
    const { stdout } = await run(ZFS, ["get", "-H", "-o", "value", "encryption", source]);
    // Without its own encryption, a dataset may still be on dm-crypt.
    return stdout.startsWith("aes-") ? "zfs" : "unknown";
  } catch (error) {
    if (isDefect(error)) throw error;
    return "unknown";
  }
}

/** A device that spans several others is only encrypted if all of them are. */
function ofDevice(kernel: Kernel, directory: string): PoolEncryption {
  const uevent = kernel.findKernelFile(`${directory}/uevent`);
  if (uevent === undefined || INDIRECT_DEVICE.test(uevent)) return "unknown";
  if (kernel.findKernelFile(`${directory}/partition`)) return ofDevice(kernel, `${directory}/..`);
  if (CRYPT_UUID.test(kernel.findKernelFile(`${directory}/dm/uuid`) ?? "")) return "dm-crypt";
  const below = kernel.kernelNames(`${directory}/slaves`).map((name) =>
    ofDevice(kernel, `${directory}/slaves/${name}`)
  );
  if (below.length === 0 || below.includes("none")) return "none";
  return below.includes("unknown") ? "unknown" : "dm-crypt";
}
