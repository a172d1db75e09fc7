// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Stands in for a NAS where the kernel may have no NFS: the hosts' mount.nfs makes a bind mount.
 * tests/platforms/features/nas/real_nfs_test.ts has the real client and server.
 */
import type { LabHost } from "../../../scripts/lab/host.ts";
import { addressTowards } from "../../support/smtp_server.ts";

/** Where all hosts find the exports. */
export const EXPORTS = "/vms/.nas";

/** A file NAME.deny-HOST beside an export keeps that host out. The messages are those of nfs-utils. */
const MOUNT_NFS = `#!/bin/sh
directory=${EXPORTS}\${1#*:}
fail() { echo "mount.nfs: $1" >&2; exit 32; }
[ ! -e "$directory.deny-$(hostname)" ] || fail "access denied by server while mounting $1"
[ -d "$directory" ] || fail "mounting $1 failed, reason given by server: No such file or directory"
exec mount --bind "$directory" "$2"
`;

export interface LabNas extends Disposable {
  readonly address: string;
}

export async function startLabNas(hosts: readonly LabHost[], exported: readonly string[]): Promise<LabNas> {
  for (const host of hosts) {
    await host.exec(["install", "-D", "/dev/stdin", "/tmp/sbin/mount.nfs"], { stdin: MOUNT_NFS });
    await host.exec(["mount", "-t", "overlay", "-o", "lowerdir=/tmp/sbin:/usr/sbin", "overlay", "/usr/sbin"]);
    await host.exec(["mkdir", "-p", ...exported.map((directory) => EXPORTS + directory)]);
  }
  const address = await addressTowards(hosts[0]?.address ?? "");
  // The kernel accepts the few connections with which hosts look for the server.
  const listener = Deno.listen({ hostname: address, port: 2049 });
  return { address, [Symbol.dispose]: () => listener.close() };
}
