// SPDX-License-Identifier: GPL-2.0-or-later

/** The kernel's list of mounts, as this process sees them. */
export const MOUNTS_FILE = "/proc/self/mountinfo";
/** What the kernel's NFS client knows of its mounts. It is missing on a kernel without one. */
export const MOUNT_STATS_FILE = "/proc/self/mountstats";

/** File systems that several hosts can use at a time. */
const SHARED_TYPES =
  /^(nfs4?|ceph|glusterfs|fuse\..*|fuse|gfs2|ocfs2|gpfs|lustre|beegfs|cifs|smb3|9p|virtiofs)$/;

/** A line of proc_pid_mountinfo(5), as far as it matters. */
export interface Mount {
  /** Identifies the mount. What is mounted in its place later has another one. */
  readonly id: string;
  /** The number of the file system, "0:53". It is the same wherever that is mounted on this host. */
  readonly device: string;
  /** The directory of the file system that is mounted: "/" unless it is only a part. */
  readonly root: string;
  readonly path: string;
  readonly type: string;
  /** What is mounted: "filer:/vms", "/dev/sda1". */
  readonly source: string;
  /** Those of the file system, not of the mount point. */
  readonly options: readonly string[];
}

/** Whether several hosts can use the file system at a time. */
export function isForSeveralHosts({ type }: Mount): boolean {
  return SHARED_TYPES.test(type);
}

/**
 * All mounts, in the order in which they were made.
 * @param mounts the text of {@link MOUNTS_FILE}
 */
export function mountsIn(mounts: string): readonly Mount[] {
  return mounts.split("\n").flatMap((line) => {
    const [before = "", after = ""] = line.split(" - ");
    const [id, , device, root, path] = before.split(" ");
    const [type, source = "", options = ""] = after.split(" ");
    if (id === undefined || device === undefined || root === undefined) return [];
    if (path === undefined || type === undefined) return [];
    return [{
      id,
      device,
      root: unescapeMountField(root),
      path: unescapeMountField(path),
      type,
      source: unescapeMountField(source),
      options: options.split(","),
    }];
  });
}

/** Returns a function like {@link mountsIn} that parses a text only if it differs from the last one. */
export function mountsParser(): (mounts: string) => readonly Mount[] {
  let last = { text: "", mounts: mountsIn("") };
  return (text) => {
    if (text !== last.text) last = { text, mounts: mountsIn(text) };
    return last.mounts;
  };
}

/**
 * The mount with the longest path that leads to a file. Of several at the same path, the last one counts.
 * @param mounts the text of {@link MOUNTS_FILE}, or what {@link mountsIn} has made of it
 */
export function mountOf(file: string, mounts: string | readonly Mount[]): Mount | undefined {
  let best: Mount | undefined;
  for (const mount of typeof mounts === "string" ? mountsIn(mounts) : mounts) {
    const { path } = mount;
    const leadsThere = path === "/" || (file[path.length] ?? "/") === "/" && file.startsWith(path);
    if (leadsThere && path.length >= (best?.path.length ?? 0)) best = mount;
  }
  return best;
}

/** Whether it is a mount of an NFS server. */
export function isNfs({ type }: Pick<Mount, "type">): boolean {
  return type === "nfs" || type === "nfs4";
}

/**
 * After how many seconds the server of an NFSv4 mount frees the locks of a client that is lost. Undefined if
 * the kernel does not tell.
 * @param path where it is mounted
 * @param stats the text of {@link MOUNT_STATS_FILE}
 */
export function nfsLeaseSeconds(path: string, stats: string): number | undefined {
  const mounts = stats.split(/^device /m).filter((text) =>
    unescapeMountField(text).includes(` mounted on ${path} with `)
  );
  const seconds = /^\s*nfsv4:.*\blease_time=(\d{1,6})\b/m.exec(mounts.at(-1) ?? "")?.[1];
  return seconds === undefined ? undefined : Number(seconds);
}

/** The kernel and fstab(5) write spaces and some other characters as octal numbers. */
export function unescapeMountField(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(parseInt(digits, 8)));
}
