// SPDX-License-Identifier: GPL-2.0-or-later
/** Says in the words of a NAS's settings why a server cannot be reached, or refuses a mount. */
import type { NfsExport } from "../../../model/storage/nfs_export.ts";
import { reasonOf } from "../../../posix/reason.ts";

const NFS_PORT = 2049;
const CONNECT_MS = 5_000;

/**
 * Connects to the server's port, since mount.nfs would take minutes to give up on a wrong address.
 * @returns this host's address as the server sees it, or why there is no connection
 */
export async function reachServer(
  { server }: NfsExport,
): Promise<{ readonly client: string } | { readonly obstacle: string }> {
  const signal = AbortSignal.timeout(CONNECT_MS);
  try {
    const hostname = server.replace(/^\[|\]$/g, "");
    using connection = await Deno.connect({ hostname, port: NFS_PORT, signal });
    return { client: connection.localAddr.hostname };
  } catch (error) {
    if (error instanceof Deno.errors.ConnectionRefused) {
      return { obstacle: `${server} refuses connections to port ${NFS_PORT}; turn on its NFS service` };
    }
    const reason = signal.aborted ? `no answer within ${CONNECT_MS / 1_000} s` : reasonOf(error);
    return { obstacle: `${server} cannot be reached (${reason}); check the address and its firewall` };
  }
}

/** @param message what mount.nfs has said. It stays as it is if it is none of the usual ones */
export function explainRefusal(message: string, { server, directory }: NfsExport, client: string): string {
  // An NFSv4 server hides the exports that a client may not use, so the two causes look alike.
  if (/by server: No such file or directory|access denied by server|^Operation not permitted/.test(message)) {
    return `${server} does not export ${directory} to ${client}; check the directory, and allow that address ` +
      "in the share's NFS permissions";
  }
  if (/(Protocol|protocol is) not supported/.test(message)) {
    return `${server} does not offer NFS 4; turn on NFS 4.1 in its settings`;
  }
  return message;
}
