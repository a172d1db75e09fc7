// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import type { Realm } from "./realm.ts";
import {
  compileSanlockStubs,
  compileSharedStorage,
  SANLOCK_STUBS,
  SHARED_STORAGE,
} from "./shared_storage.ts";
import type { HostRecord } from "./state.ts";

/**
 * The file tree that a lab host sees as /: the machine's programs (/usr, read-only) and devices, and private
 * copies of everything else. So nothing on the host can change the machine's /vms or libvirt, and the machine
 * does not need a /vms.
 *
 * It is a directory tree of empty mount points, symlinks and private files. The mounts only exist in the
 * host's mount namespace and disappear with it.
 */

/** Search path on a host. */
export const HOST_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** The files of the machine's /etc that are copied to a host. */
const ETC = [
  "alternatives",
  "default/sanlock",
  "default/wdmd",
  "ld.so.cache",
  "ld.so.conf",
  "ld.so.conf.d",
  "localtime",
  "nsswitch.conf",
  "os-release",
  "services",
  "swtpm-localca.conf",
  "swtpm-localca.options",
  "swtpm_setup.conf",
];

/** A host's users. QEMU runs as root there, but libvirtd does not start without its usual user and group. */
const PASSWD = `root:x:0:0:root:/root:/bin/sh
libvirt-qemu:x:64055:64055::/var/lib/libvirt:/usr/sbin/nologin
sanlock:x:179:179::/nonexistent:/usr/sbin/nologin
nobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin
`;
const GROUP = `root:x:0:
tty:x:5:
kvm:x:104:
libvirt-qemu:x:64055:
sanlock:x:179:
nogroup:x:65534:
`;

/** Programs that are hidden from hosts, to prove that virtxd does not need them. */
const HIDDEN = ["deno", "node", "nodejs", "npm", "npx"];

/** Programs that only the hosts of a lab with sanlock have. */
const SANLOCK_PROGRAMS = ["sanlock", "wdmd"];

/**
 * The cache in /var/cache that all hosts share, by its directory below {@link CACHE}: the runtime that virtxd
 * unpacks at its first start. Otherwise each host would need a second of processor time and 100 MB for it.
 * virtxd validates it, and expects other writers.
 */
const SHARED_CACHES = { "virtxd": "/var/cache/virtxd" };

/** The directory on the machine with the {@link SHARED_CACHES} of all hosts of all labs. */
export const CACHE = "/var/cache/virtxd-lab";

/** The directory below a host's /usr/local from which its libvirtd loads drivers. */
export const DRIVERS = "lib/libvirt-drivers";
const MACHINE_DRIVERS = "/usr/lib/x86_64-linux-gnu/libvirt/connection-driver";

/** virtxd does not use this driver, which reads all devices of the machine at each start of libvirtd. */
const HIDDEN_DRIVER = "libvirt_driver_nodedev.so";

/** Symlinks into /usr on systems with a merged /usr, otherwise directories. */
const SYSTEM = ["bin", "sbin", "lib", "lib32", "lib64", "libx32"];

const DIRECTORIES = [
  "dev",
  "etc",
  "home",
  "mnt",
  "old",
  "opt",
  "proc",
  "root",
  "run",
  "sys",
  "tmp",
  "usr",
  "var/lib/libvirt",
  "var/lib/swtpm-localca",
  "var/log/libvirt/qemu",
  "var/tmp",
  "vms",
];

/** The directories of a lab and a host that {@link buildRoot} works on. */
export interface RootDirectories {
  /** The host's own directory, which will hold `root`, `local` and `empty`. */
  readonly host: string;
  /** The lab's shared storage. */
  readonly vms: string;
  /** Whether the host sees that sanlock is installed. */
  readonly hasSanlock: boolean;
}

/** Creates the tree of a host. Existing parts are kept. */
export async function buildRoot(directories: RootDirectories, host: HostRecord): Promise<void> {
  const root = `${directories.host}/root`;
  const local = `${directories.host}/local`;
  const all = [
    ...DIRECTORIES.map((path) => `${root}/${path}`),
    ...Object.values(SHARED_CACHES).map((path) => root + path),
    `${local}/bin`,
    `${local}/sbin`,
    `${local}/${DRIVERS}`,
  ];
  await Promise.all(all.map((path) => Deno.mkdir(path, { recursive: true })));
  await Deno.writeTextFile(`${directories.host}/empty`, "", { mode: 0o444 });
  for (const name of Object.keys(SHARED_CACHES)) {
    await Deno.mkdir(`${CACHE}/${name}`, { recursive: true, mode: 0o700 });
  }
  await compileSharedStorage(`${local}/lib/${SHARED_STORAGE}`);
  if (directories.hasSanlock) await compileSanlockStubs(`${local}/lib/${SANLOCK_STUBS}`);
  for await (const { name } of Deno.readDir(MACHINE_DRIVERS)) {
    if (name !== HIDDEN_DRIVER) await symlink(`${MACHINE_DRIVERS}/${name}`, `${local}/${DRIVERS}/${name}`);
  }
  await symlink("../run", `${root}/var/run`);
  await symlink("../run/lock", `${root}/var/lock`);
  for (const path of await existing(SYSTEM)) await mirror(path, root);
  const copied = await existing(ETC.map((name) => `etc/${name}`));
  await must(["cp", "--archive", "--parents", ...copied, `${root}/`], { cwd: "/" });
  await Deno.writeTextFile(`${root}/etc/hostname`, `${host.name}\n`);
  await Deno.writeTextFile(`${root}/etc/machine-id`, `${host.machineId}\n`);
  await Deno.writeTextFile(`${root}/etc/passwd`, PASSWD);
  await Deno.writeTextFile(`${root}/etc/group`, GROUP);
  await Deno.writeTextFile(`${root}/etc/resolv.conf`, "");
}

/** Mounts everything on the tree and makes it the root of the realm's mount namespace. */
export async function enterRoot(directories: RootDirectories, realm: Realm, host: HostRecord): Promise<void> {
  const root = `${directories.host}/root`;
  const table = `${directories.host}/fstab`;
  await Deno.writeTextFile(table, await mountTable(directories));
  const enter = (argv: readonly string[]) => must(realm.enter(["mount", "pid", "net"], argv));
  await enter(["mount", "--all", "--fstab", table]);
  // pivot_root(2) also changes the root of the holder to that of the host.
  await enter(["pivot_root", root, `${root}/old`]);
  await must(realm.enter(["mount", "pid", "root"], ["umount", "--lazy", "/old"]));
  await must(realm.enter(["mount", "root", "uts"], ["hostname", host.name]));
  // The directory of libvirtd's locks for open consoles.
  await must(realm.enter(["mount", "root"], ["mkdir", "/run/lock"]));
}

/** Returns the mounts in the format and order of fstab(5). */
async function mountTable(directories: RootDirectories): Promise<string> {
  const root = `${directories.host}/root`;
  const bind = (from: string, to: string, options = "bind") => `${from} ${root}${to} none ${options} 0 0`;
  const fresh = (type: string, to: string, options: string) => `${type} ${root}${to} ${type} ${options} 0 0`;
  const hidden = await programPaths(directories.hasSanlock ? HIDDEN : [...HIDDEN, ...SANLOCK_PROGRAMS]);
  return [
    bind(root, ""),
    bind("/usr", "/usr", "rbind,ro"),
    ...(await notMerged()).map((path) => bind(path, path, "rbind,ro")),
    bind(`${directories.host}/local`, "/usr/local"),
    ...hidden.map((path) => bind(`${directories.host}/empty`, path)),
    bind("/dev", "/dev", "rbind"),
    fresh("proc", "/proc", "nosuid,nodev,noexec"),
    fresh("sysfs", "/sys", "nosuid,nodev,noexec"),
    fresh("tmpfs", "/run", "mode=755,size=256m"),
    fresh("tmpfs", "/tmp", "mode=1777,size=256m"),
    // The executable must work without a writable home directory.
    fresh("tmpfs", "/root", "mode=700,ro"),
    ...Object.entries(SHARED_CACHES).map(([name, path]) => bind(`${CACHE}/${name}`, path)),
    bind(directories.vms, "/vms"),
  ].map((line) => line + "\n").join("");
}

/** Creates a mount point for a directory, or a copy of a symlink. */
async function mirror(path: string, root: string): Promise<void> {
  if (!(await Deno.lstat(`/${path}`)).isSymlink) {
    return await Deno.mkdir(`${root}/${path}`, { recursive: true });
  }
  await symlink(await Deno.readLink(`/${path}`), `${root}/${path}`);
}

/** Creates a symlink, unless there is one already. */
async function symlink(target: string, path: string): Promise<void> {
  await Deno.symlink(target, path).catch((error: unknown) => {
    if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
  });
}

async function notMerged(): Promise<string[]> {
  const directories: string[] = [];
  for (const path of await existing(SYSTEM)) {
    if ((await Deno.lstat(`/${path}`)).isDirectory) directories.push(`/${path}`);
  }
  return directories;
}

/** Returns the paths of programs on the machine, as far as a host would see them. */
async function programPaths(names: readonly string[]): Promise<string[]> {
  const named = ["usr/bin", "usr/sbin"].flatMap((directory) => names.map((name) => `${directory}/${name}`));
  const real = await Promise.all((await existing(named)).map(realPath));
  return [...new Set(real)].filter((path) => path.startsWith("/usr/") && !path.startsWith("/usr/local/"));
}

/** Resolves a path below /. A dangling link leads nowhere. */
async function realPath(path: string): Promise<string> {
  return await Deno.realPath(`/${path}`).catch(() => "");
}

/** Returns those of the paths below / that exist. */
async function existing(paths: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const path of paths) {
    try {
      await Deno.lstat(`/${path}`);
      found.push(path);
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
  return found;
}
