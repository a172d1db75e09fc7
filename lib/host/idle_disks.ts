// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { layersOver } from "../domain_xml/checks/disk_files.ts";
import { isStreaming } from "../domain_xml/copies/streams.ts";
import { parseAllDisks } from "../domain_xml/parse.ts";
import { DiskDevice } from "../model/enums.ts";
import { isAway, type VirtxError } from "../model/error.ts";
import { inBackground } from "../std/background.ts";
import { Coalescer } from "../std/coalescer.ts";
import type { Disks } from "../storage/disks.ts";
import type { CheckDepth } from "../storage/drivers/driver.ts";
import { isActive } from "./local_domains.ts";
import type { HostMonitor } from "./monitor.ts";
import type { DiskSizes } from "./vm_figures.ts";

/** The storage of disks. Its calls return soon, even if it hangs. */
interface MeasuredStorage {
  readonly disks: Pick<Disks, "measure">;
  /** Why it cannot be used now: it hangs, or is not mounted. */
  refusal(depth: CheckDepth): Promise<VirtxError | undefined>;
}

/** Dependencies of {@link IdleDisks}. */
export interface IdleDisksOptions {
  readonly monitor: Pick<HostMonitor, "domains" | "measureDisks" | "onSample">;
  readonly storage: MeasuredStorage;
  readonly log: Logger;
}

/**
 * Measures the disks of the VMs that are off: each VM once after its last change or run. libvirt could tell
 * the sizes, but would hang if the storage does (see allDomainStats). Disks that are being filled are
 * measured after each sample, because libvirt may then report no sizes (see libvirt/statistics_block.ts).
 */
export class IdleDisks implements Disposable {
  readonly #o: IdleDisksOptions;
  readonly #looks = new Coalescer<"all">(() => this.#look());
  readonly #following: Disposable;
  /** The VMs that were measured, with the time of their last change. */
  #measured = new Map<string, number>();

  /** Begins at once, and looks for changed VMs after each sample. */
  constructor(options: IdleDisksOptions) {
    this.#o = options;
    const look = () => inBackground(this.look());
    this.#following = options.monitor.onSample(look);
    look();
  }

  /** Measures what has changed. */
  look(): Promise<void> {
    return this.#looks.run("all");
  }

  [Symbol.dispose](): void {
    this.#following[Symbol.dispose]();
  }

  async #look(): Promise<void> {
    const { monitor, storage, log } = this.#o;
    const domains = [...monitor.domains()];
    const unchanged = domains.filter(({ uuid, ts }) => this.#measured.get(uuid) === ts);
    if (unchanged.length < this.#measured.size) {
      this.#measured = new Map(unchanged.map(({ uuid, ts }) => [uuid, ts]));
    }
    for (const domain of domains) {
      const { uuid, xml, ts } = domain;
      const isDue = isActive(domain) ? isStreaming(xml) : !this.#measured.has(uuid);
      if (xml === undefined || !isDue) continue;
      try {
        monitor.measureDisks(uuid, await this.#sizes(xml));
      } catch (error) {
        logFailure(log, "debug", "cannot measure the disks of a VM", error, { vm: uuid });
        if (isAway(error) || await storage.refusal({ atGlance: true }) !== undefined) return; // until the next look
      }
      this.#measured.set(uuid, ts);
    }
  }

  /** One at a time, since nobody waits for them. */
  async #sizes(xml: string): Promise<readonly DiskSizes[]> {
    const sizes: DiskSizes[] = [];
    for (const { device, path } of parseAllDisks(xml)) {
      if (device === DiskDevice.cdrom) continue;
      for (const [depth, file] of [...layersOver(xml, path), path].entries()) {
        sizes.push({ ...await this.#o.storage.disks.measure(file), ...depth > 0 && { capacity: 0 } });
      }
    }
    return sizes;
  }
}
