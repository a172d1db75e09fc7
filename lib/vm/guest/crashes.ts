// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Health } from "../../diagnostics/health.ts";
import { mention, type Message, msg, safe } from "../../model/message.ts";

export const CrashSchema = z.object({
  /** UTC milliseconds. */
  at: z.number(),
  why: z.string(),
  /** The line of a log that has the cause. */
  cause: z.string().optional(),
  /** Until the VM's next start or stop. */
  isOpen: z.boolean(),
});
export type Crash = z.infer<typeof CrashSchema>;

/** The last crash of each VM's QEMU, which is a problem while it is open. EndLog detects and stores them. */
export class Crashes {
  readonly #crashes = new Map<string, Crash>();

  constructor(private readonly health: Health, private readonly nameOf: (vm: string) => string) {}

  get all(): ReadonlyMap<string, Crash> {
    return this.#crashes;
  }

  /** Undefined forgets the VM's crash. */
  set(vm: string, crash: Crash | undefined): void {
    if (crash) this.#crashes.set(vm, crash);
    else this.#crashes.delete(vm);
    if (!crash?.isOpen) return void this.health.clear(`crash ${vm}`);
    const reason = msg`VM "${mention.vm(this.nameOf(vm), vm)}" is off, because ${describeCrash(crash)}`;
    this.health.report(`crash ${vm}`, { code: "vm_crashed", subject: `vm:${vm}`, reason, since: crash.at });
  }

  /** Ends the problem. Returns whether there was one. */
  close(vm: string): boolean {
    const crash = this.#crashes.get(vm);
    if (crash?.isOpen) this.set(vm, { ...crash, isOpen: false });
    return crash?.isOpen === true;
  }
}

export function describeCrash({ why, cause }: Crash): Message {
  return cause === undefined ? msg`${safe(why)}` : msg`${safe(why)} (${cause})`;
}
