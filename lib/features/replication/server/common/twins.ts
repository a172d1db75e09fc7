// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fault } from "../../../../diagnostics/health.ts";
import { msg, safe } from "../../../../model/message.ts";
import { hasGuest } from "../../model/source_state.ts";
import type { Site } from "./site.ts";

/** How long a remote's word counts. Sources repeat theirs much sooner. */
const REPORT_MS = 300_000;

/** Knows the VMs that have a guest here although a remote has them. */
export class Twins {
  readonly #site: Site;
  /** Those of which the remote has a guest, too. `at` is on the monotonic clock. */
  readonly #reported = new Map<string, { readonly remote: string; readonly at: number }>();
  #local: readonly string[] = [];

  constructor(site: Site) {
    this.#site = site;
  }

  /** Takes the result of an exchange with a remote. */
  report(vm: string, remote: string, isTwin: boolean): void {
    if (isTwin) this.#reported.set(vm, { remote, at: performance.now() });
    else if (this.#reported.get(vm)?.remote === remote) this.#reported.delete(vm);
  }

  isReported(vm: string): boolean {
    return this.#reported.has(vm);
  }

  /** Finds this host's guests whose UUID belongs to a VM at a remote. virsh can start those. */
  async findLocal(): Promise<readonly string[]> {
    const { monitor, remoteVms, replications } = this.#site;
    const reservations = remoteVms.cached;
    const records = replications.cached;
    const found: string[] = [];
    for (const { uuid, runstate } of [...monitor.domains()]) {
      const entry = reservations.get(uuid);
      const isSuspect = entry && !entry.isReleased || records.get(uuid)?.role === "replica";
      if (!isSuspect || !hasGuest(runstate)) continue;
      // The caches may not know yet that the VM has returned. An outdated VM has its own problem.
      const isReserved = await remoteVms.of(uuid) !== undefined;
      const role = (await replications.of(uuid))?.role;
      if (role === "replica" || isReserved && role === undefined) found.push(uuid);
    }
    return this.#local = found;
  }

  faults(): ReadonlyMap<string, Fault> {
    const { inventory } = this.#site;
    const isActive = (vm: string): boolean => hasGuest(inventory.vm(vm)?.runstate);
    const reasons = new Map(
      this.#local.filter(isActive).map((vm) => [vm, "belongs to a remote, but has a guest here"]),
    );
    for (const [vm, { remote, at }] of this.#reported) {
      if (!isActive(vm) || performance.now() - at > REPORT_MS) this.#reported.delete(vm);
      else reasons.set(vm, `has a guest here and another at remote "${remote}"`);
    }
    return new Map(
      reasons.entries().map(([vm, reason]) => [
        vm,
        {
          code: "vm_at_both_sites",
          subject: `vm:${vm}`,
          reason: msg`VM "${inventory.vm(vm)?.name}" ${safe(reason)}`,
        },
      ]),
    );
  }
}
