// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";

/** sanlock's watchdog_fire_timeout, unless it is configured. */
export const DEFAULT_FIRE_TIMEOUT_S = 60;

const QEMU_CONF = "/etc/libvirt/qemu.conf";
/** libvirt writes it when it starts its driver for QEMU, which then reads {@link QEMU_CONF}. */
const DRIVER_PID = "/run/libvirt/qemu/driver.pid";

/** Reads how libvirt and sanlock are configured on this host. */
export class HostSetup {
  /** When the libvirt was started of which it is known that it has read its lock manager. */
  #knownStart: number | undefined;

  /** Whether libvirt is to take the leases of guests. One that runs may not have read this yet. */
  async libvirtUsesSanlock(): Promise<boolean> {
    const text = await readIfAny(QEMU_CONF).catch(unlessDenied);
    return /^[ \t]*lock_manager[ \t]*=[ \t]*["']sanlock["']/m.test(text ?? "");
  }

  /**
   * Whether the libvirt that runs was started with sanlock in its configuration. No call of its API tells.
   */
  async libvirtHasRead(): Promise<boolean> {
    const timeOf = async (path: string) => (await unlessMissing(Deno.stat(path)))?.mtime?.getTime();
    const [started, changed = Infinity] = [await timeOf(DRIVER_PID), await timeOf(QEMU_CONF)];
    if (started === undefined) return false;
    if (changed <= started && await this.libvirtUsesSanlock()) this.#knownStart = started;
    return this.#knownStart === started;
  }

  /** The configured time of the watchdog. sanlock reads it since 3.9. */
  async fireTimeoutS(): Promise<number> {
    const text = await readIfAny("/etc/sanlock/sanlock.conf") ?? "";
    const last = [...text.matchAll(/^watchdog_fire_timeout[ \t]*=[ \t]*(\d+)/gm)].at(-1);
    return Number(last?.[1] ?? DEFAULT_FIRE_TIMEOUT_S);
  }

  /** The id of the group with which sanlock and the prototype open leases. Undefined if there is none. */
  async group(): Promise<number | undefined> {
    const id = /^sanlock:[^:\n]*:(\d+):/m.exec(await readIfAny("/etc/group") ?? "")?.[1];
    return id === undefined ? undefined : Number(id);
  }
}

/** Only root reads libvirt's configuration, and other users try virtxd out. */
function unlessDenied(error: unknown): undefined {
  if (error instanceof Deno.errors.PermissionDenied) return undefined;
  throw error;
}
