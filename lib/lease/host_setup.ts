// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../posix/read_if_any.ts";

/** sanlock's watchdog_fire_timeout, unless it is configured. */
export const DEFAULT_FIRE_TIMEOUT_S = 60;

/** Reads how libvirt and sanlock are configured on this host. */
export class HostSetup {
  readonly #etc: string;

  /** @param etc replaces /etc, for tests */
  constructor(etc = "/etc") {
    this.#etc = etc;
  }

  /** Whether libvirt is to take the leases of guests. One that runs may not have read this yet. */
  async libvirtUsesSanlock(): Promise<boolean> {
    const text = await readIfAny(`${this.#etc}/libvirt/qemu.conf`).catch(unlessDenied);
    return /^[ \t]*lock_manager[ \t]*=[ \t]*["']sanlock["']/m.test(text ?? "");
  }

  /** The configured time of the watchdog. sanlock reads it since 3.9. */
  async fireTimeoutS(): Promise<number> {
    const text = await readIfAny(`${this.#etc}/sanlock/sanlock.conf`) ?? "";
    const last = [...text.matchAll(/^watchdog_fire_timeout[ \t]*=[ \t]*(\d+)/gm)].at(-1);
    return Number(last?.[1] ?? DEFAULT_FIRE_TIMEOUT_S);
  }

  /** The id of the group with which sanlock and the prototype open leases. Undefined if there is none. */
  async group(): Promise<number | undefined> {
    const id = /^sanlock:[^:\n]*:(\d+):/m.exec(await readIfAny(`${this.#etc}/group`) ?? "")?.[1];
    return id === undefined ? undefined : Number(id);
  }
}

/** Only root reads libvirt's configuration, and other users try virtxd out. */
function unlessDenied(error: unknown): undefined {
  if (error instanceof Deno.errors.PermissionDenied) return undefined;
  throw error;
}
