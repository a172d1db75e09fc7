// SPDX-License-Identifier: GPL-2.0-or-later
import { LifecycleEvent, StoppedDetail } from "../libvirt/bindings/constants.ts";
import { tellsSignal } from "./runstate.ts";

/** How long it is remembered that somebody has stopped a guest. Its domain may be gone for good. */
const STOP_MS = 60_000;

/** What libvirt's events have told about the ends of guests, and what libvirt does not tell afterwards. */
export class GuestEnds {
  readonly #signalled = new Set<string>();
  /** When each guest was stopped on purpose, the oldest first. */
  readonly #stopped = new Map<string, number>();

  /** Takes a lifecycle event (virConnectDomainEventCallback). */
  hear(vm: string, event: number, detail: number): void {
    if (tellsSignal(event, detail)) this.#signalled.add(vm);
    if (event === LifecycleEvent.started || event === LifecycleEvent.undefined) this.#signalled.delete(vm);
    if (event === LifecycleEvent.started || event === LifecycleEvent.stopped) this.#stopped.delete(vm);
    if (event !== LifecycleEvent.stopped) return;
    for (const other of this.#stopped.keys()) if (!this.wasJustStopped(other)) this.#stopped.delete(other);
    const isOnPurpose = detail === StoppedDetail.destroyed || detail === StoppedDetail.saved ||
      (detail === StoppedDetail.shutdown && !this.#signalled.has(vm));
    if (isOnPurpose) this.#stopped.set(vm, performance.now());
  }

  /**
   * Whether a signal has ended the VM's last QEMU. Afterwards libvirt says the same as if the guest had shut
   * down.
   */
  wasSignalled(vm: string): boolean {
    return this.#signalled.has(vm);
  }

  /**
   * Whether the VM's last guest was shut down, destroyed or saved within the last minute. libvirt forgets
   * that when it restarts, and when the domain is undefined.
   */
  wasJustStopped(vm: string): boolean {
    return performance.now() - (this.#stopped.get(vm) ?? -Infinity) < STOP_MS;
  }
}
