// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Each lab host has its own QEMU wrapper, and its own cache of what libvirt has learned about QEMU. So a test
 * can change one host's QEMU (reduced_qemu.ts) without affecting any other.
 *
 * Learning costs libvirt a second of processor time. A new host therefore gets a copy of the cache of an
 * earlier one, which libvirt validates as usual.
 */
import { exists } from "../files.ts";
import { hashOf } from "../guest/image_cache.ts";
import { IS_MODULAR, QEMU, QEMU_MODULES, VM_DAEMON } from "./packaging.ts";
import { CACHE } from "./rootfs.ts";
import type { ServiceHost } from "./services.ts";

/** libvirt finds it before /usr/bin. */
export const WRAPPER = "/usr/local/bin/qemu-system-x86_64";
/** The modular stack has no wrapper, so that libvirt runs QEMU from where RHEL has it. */
const EMULATOR = IS_MODULAR ? QEMU : WRAPPER;

const SOURCE = new URL("emulator.sh", import.meta.url);
const CAPABILITIES = "/var/cache/libvirt/qemu/capabilities";

/**
 * Gives a host its wrapper and cache, unless it has them.
 * @param directory the host's own, with `root` and `local`
 * @returns whether the host is new
 */
export async function installEmulator(directory: string): Promise<boolean> {
  const wrapper = `${directory}/local/bin/qemu-system-x86_64`;
  const cache = `${directory}/root${CAPABILITIES}`;
  if (IS_MODULAR ? await exists(cache) : !await installWrapper(wrapper)) return false;
  await Deno.mkdir(cache, { recursive: true });
  const template = await templatePath();
  const files: Record<string, string> = await exists(template)
    ? JSON.parse(await Deno.readTextFile(template))
    : {};
  const ctime = `<qemuctime>${await changeSecond(IS_MODULAR ? QEMU : wrapper)}<`;
  for (const [name, xml] of Object.entries(files)) {
    const isOfEmulator = xml.includes(`<emulator>${EMULATOR}<`);
    await Deno.writeTextFile(`${cache}/${name}`, isOfEmulator ? xml.replace(/<qemuctime>\d+</, ctime) : xml);
  }
  return true;
}

/** Returns false if the host has its wrapper already. */
async function installWrapper(path: string): Promise<boolean> {
  // The mount point that an earlier version of the lab has left is empty.
  if (await exists(path) && (await Deno.stat(path)).size > 0) return false;
  await Deno.writeTextFile(path, await Deno.readTextFile(SOURCE));
  await Deno.chmod(path, 0o755);
  return true;
}

/** Keeps the cache of a new host for later ones, unless one is kept already. Its libvirt must run. */
export async function keepCapabilities(host: ServiceHost): Promise<void> {
  const template = await templatePath();
  if (await exists(template)) return;
  await host.exec(["virsh", "--connect=qemu:///system", "capabilities"]);
  const files: Record<string, string> = {};
  for await (const { name } of Deno.readDir(host.disk + CAPABILITIES)) {
    if (name.endsWith(".xml")) files[name] = await Deno.readTextFile(`${host.disk}${CAPABILITIES}/${name}`);
  }
  if (!Object.values(files).some((xml) => xml.includes(`<emulator>${EMULATOR}<`))) return;
  const copy = await Deno.makeTempFile({ dir: CACHE });
  await Deno.writeTextFile(copy, JSON.stringify(files));
  await Deno.rename(copy, template);
}

/** The time by which libvirt tells whether an emulator has changed. */
export async function changeSecond(path: string): Promise<number> {
  const { ctime } = await Deno.stat(path);
  return Math.floor((ctime?.getTime() ?? 0) / 1_000);
}

/** An upgrade of QEMU or libvirt on the machine leads to another template. */
async function templatePath(): Promise<string> {
  const times = await Promise.all([QEMU, QEMU_MODULES, `/usr/sbin/${VM_DAEMON}`].map(changeSecond));
  return `${CACHE}/capabilities-${await hashOf([
    ...times.map(String),
    await Deno.readTextFile(SOURCE),
  ])}.json`;
}
