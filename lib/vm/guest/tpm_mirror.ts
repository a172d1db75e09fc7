// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../diagnostics/defect.ts";
import type { FaultCause, Health } from "../../diagnostics/health.ts";
import { type Tpm, tpmOf } from "../../domain_xml/copies/left_behind.ts";
import type { DomainSummary } from "../../domain_xml/mod.ts";
import type { LocalDomain } from "../../host/local_domains.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { errorDetail } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { LocalFiles } from "../../posix/local_files.ts";
import type { VmRecords } from "../../registry/ownership.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { VmQueue } from "../queue/queue.ts";

/** Dependencies of {@link TpmMirror}. */
export interface TpmMirrorOptions {
  readonly monitor: Pick<HostMonitor, "uuid" | "domain" | "domains" | "revision">;
  readonly storage: Pick<Storage, "tpm" | "refusal">;
  readonly vmRecords: Pick<VmRecords, "read">;
  readonly queue: Pick<VmQueue, "isLocked">;
  readonly health?: Health | undefined;
}

/** Copies the TPM state of this host's VMs to shared storage whenever it has changed. */
export class TpmMirror {
  readonly #files = new LocalFiles();
  /** The TPM of each definition, and the stamp of its file when it was last copied. */
  readonly #known = new WeakMap<DomainSummary, { readonly tpm: Tpm | undefined; stamp?: string }>();
  /** The VMs that had a TPM at a revision of the monitor. A look each second must not visit all others. */
  #found: { readonly revision: number; readonly vms: readonly string[] } | undefined;

  constructor(private readonly o: TpmMirrorOptions) {}

  async look(): Promise<void> {
    const { monitor, storage, vmRecords, queue, health } = this.o;
    const causes: FaultCause[] = [];
    for (const { uuid, summary, arriving, runstate } of this.#domainsWithTpm()) {
      const known = this.#known.get(summary);
      if (known?.tpm === undefined || arriving) continue;
      // An operation on a VM that is off may be about to replace or delete its state.
      const isOwn = async (): Promise<boolean> =>
        (await vmRecords.read(uuid))?.value?.host === monitor.uuid &&
        !(OFF.includes(runstate) && queue.isLocked(uuid));
      try {
        const [stamp = ""] = await this.#files.stamps([storage.tpm.path(known.tpm)]);
        if (stamp === known.stamp || await storage.refusal({ atGlance: true })) continue;
        if (await storage.tpm.publish(known.tpm, isOwn)) known.stamp = stamp;
      } catch (error) {
        if (isDefect(error)) throw error;
        causes.push({
          key: uuid,
          reason: msg`a failover of VM "${summary.name}" would lose recent TPM changes: ${
            errorDetail(error)
          }`,
        });
      }
    }
    if (causes[0] === undefined) return void health?.clear("tpm");
    health?.report("tpm", { code: "tpm_not_mirrored", reason: causes[0].reason, causes });
  }

  #domainsWithTpm(): readonly LocalDomain[] {
    const { monitor } = this.o;
    if (this.#found?.revision !== monitor.revision) {
      const vms: string[] = [];
      for (const { uuid, summary, xml, arriving } of monitor.domains()) {
        if (xml === undefined || arriving) continue;
        if (!this.#known.has(summary)) this.#known.set(summary, { tpm: tpmOf(uuid, xml) });
        if (this.#known.get(summary)?.tpm !== undefined) vms.push(uuid);
      }
      this.#found = { revision: monitor.revision, vms };
    }
    return this.#found.vms.flatMap((uuid) => monitor.domain(uuid) ?? []);
  }
}
