// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolItem } from "../client/storage.ts";
import { IMAGES_ROOT, isBelow, SHARED_ROOT, STATE_DIRECTORY } from "../model/paths.ts";
import { floorSize } from "../model/sizes.ts";
import type { Libc } from "../posix/libc.ts";
import {
  isForSeveralHosts,
  type Mount,
  MOUNT_STATS_FILE,
  mountOf,
  MOUNTS_FILE,
  mountsIn,
  nfsLeaseSeconds,
} from "../posix/mounts.ts";
import { type Problem, Problems } from "../setup/problems.ts";
import { mountFlaws, mountRemedy } from "../storage/mount_flaws.ts";
import { leaseWarnings } from "../storage/nfs_client.ts";
import { attempt } from "./attempt.ts";

const MIB = 1 << 20;
/** With less free space, changes fail soon. */
const LEAST = [
  {
    path: STATE_DIRECTORY,
    mib: 100,
    todo: "free some space, for example with journalctl --vacuum-size=100M",
  },
  { path: SHARED_ROOT, mib: 1_024, todo: "run virtx trash empty --all, or free some other space" },
];

/**
 * The pools that do not answer. It asks through libc, because Deno's file functions can block the main
 * thread on such a pool, and with it every time limit.
 */
export async function hungPoolProblems(
  libc: Pick<Libc, "readKernelFile" | "fileSystem">,
): Promise<readonly Problem[]> {
  const [, ...pools] = poolMounts(libc.readKernelFile(MOUNTS_FILE));
  const problems = new Problems();
  await Promise.all([
    attempt(problems, "the shared storage", () => libc.fileSystem(IMAGES_ROOT)),
    ...pools.map(({ path }) => attempt(problems, `pool ${path}`, () => libc.fileSystem(path))),
  ]);
  const todo = "restore the connection to its server, and repeat this: the checks that read it were skipped";
  return problems.found.map(({ what }) => ({ what, todo }));
}

/** What is wrong with the mounts and the free space. @param isShared whether there are other hosts */
export async function storageProblems(
  libc: Pick<Libc, "readKernelFile" | "fileSystem">,
  isShared: boolean,
): Promise<readonly Problem[]> {
  const problems = [...mountProblems(libc.readKernelFile(MOUNTS_FILE), isShared)];
  for (const { path, mib, todo } of LEAST) {
    const free = (await libc.fileSystem(path))?.available;
    if (free === undefined || free >= mib * MIB) continue;
    problems.push({ what: `Only ${floorSize(free / MIB)} are free in ${path}`, todo });
  }
  return problems;
}

/**
 * Ways of mounting the shared storage with which VMs lose data, or cannot start when they should.
 * @param mounts the text of {@link MOUNTS_FILE}
 */
export function mountProblems(mounts: string, isShared: boolean): readonly Problem[] {
  const [own, ...pools] = poolMounts(mounts);
  if (own === undefined) return [];
  const problems: Problem[] = [own, ...pools].flatMap((mount) =>
    mountFlaws(mount).map((what) => ({ what, todo: mountRemedy(mount) }))
  );
  const { type, path, root } = own;
  if (isShared && root === "/" && path.startsWith(SHARED_ROOT) && !isForSeveralHosts(own)) {
    problems.push({
      what: `${path} has a single-host file system (${type}): if others mount it too, they corrupt it`,
      todo: "use one that hosts can share, such as NFS",
    });
  }
  return problems;
}

/**
 * NFS servers with a long lease time. That is only advice: most have one, and not every filer can change it.
 */
export function storageAdvice(libc: Pick<Libc, "readKernelFile" | "findKernelFile">): readonly Problem[] {
  const stats = libc.findKernelFile(MOUNT_STATS_FILE) ?? "";
  return [...new Set(poolMounts(libc.readKernelFile(MOUNTS_FILE)).map(({ path }) => path))]
    .flatMap((path) => leaseWarnings(path, nfsLeaseSeconds(path, stats)))
    .map(toProblem);
}

/** The NFS servers that may take this host for another one. @param host its UUID */
export function sameClientProblems(
  pools: readonly Pick<PoolItem, "hosts">[],
  host: string | undefined,
): readonly Problem[] {
  return pools.flatMap(({ hosts }) => hosts.find((one) => one.host === host)?.warnings ?? [])
    .filter(({ code }) => code === "same_client").map(toProblem);
}

/** The message of a warning has what to do after its first semicolon. */
function toProblem({ message }: { readonly message: string }): Problem {
  const [, what = message, todo] = /^(.*?); (.*)$/.exec(message) ?? [];
  return { what: what.replace(/^the/, "The"), ...(todo !== undefined && { todo }) };
}

/** The mount of the shared storage, and then those below /vms/ds. None if the first one is not known. */
export function poolMounts(mounts: string): readonly Mount[] {
  const own = mountOf(`${SHARED_ROOT}/ds`, mounts);
  return own === undefined ? [] : [own, ...mountsIn(mounts).filter(({ path }) => isBelow(path, IMAGES_ROOT))];
}
