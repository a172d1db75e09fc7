// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { libvirtName } from "../domain_xml/libvirt_name.ts";
import type { ParsedDomain } from "../domain_xml/parse.ts";
import { outline, showDomain } from "../domain_xml/show.ts";
import type { HostMonitor, LocalDomain } from "../host/monitor.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { VirtxError } from "../model/error.ts";
import { allDisks, type Disk, type FormerPath, isWritten, type Vm, type Vmdef } from "../model/vm.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { Storage } from "../storage/host/storage.ts";
import { ruleFor } from "./guest/io_pause_rule.ts";
import type { PendingChanges } from "./local/pending_changes.ts";
import type { GuestLeases } from "./leases/guest_leases.ts";
import type { LocalVms } from "./local/local_vms.ts";
import type { RegisteredVms } from "./ownership/registered_vms.ts";
import { machineInXml } from "../domain_xml/machine.ts";
import type { EndLog } from "./guest/end_log.ts";
import { isEmulated } from "../domain_xml/acceleration.ts";
import { layersOver } from "../domain_xml/checks/disk_files.ts";
import type { UserDataDigest } from "../model/api.gen.ts";
import { userDataDigest } from "./changes/user_data.ts";
import { unknownVm } from "../model/error_texts.ts";
import type { Registry } from "../registry/registry.ts";
import type { Inventory } from "../cluster/inventory/inventory.ts";
import { formerDiskPaths } from "../domain_xml/disk_history.ts";
import type { VmQueue } from "./queue/queue.ts";
import type { Clock } from "../std/clock.ts";
import { isSameData } from "../std/json.ts";
import { overlaidFiles } from "./changes/overlaid_files.ts";

/** Dependencies of {@link VmDetails}. */
export interface VmDetailsOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly storage: Pick<Storage, "disks" | "iscsi" | "reach" | "tpm">;
  readonly inventory: Pick<Inventory, "vm">;
  readonly registry: Pick<Registry, "of">;
  readonly vms: LocalVms;
  readonly guestLeases: Pick<GuestLeases, "guardOf">;
  readonly pending: Pick<PendingChanges, "of">;
  readonly registeredVms: RegisteredVms;
  readonly ends?: Pick<EndLog, "of"> | undefined;
  readonly queue: Pick<VmQueue, "waitingWork">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** How long an answer waits for the sizes of the images. */
const SIZE_TIMEOUT_MS = 1_000;
/** The same for their backing files. It adds to that while the storage hangs. */
const BASES_TIMEOUT_MS = 500;

/** Describes one VM of this host in full. */
export class VmDetails {
  readonly #o: VmDetailsOptions;

  constructor(options: VmDetailsOptions) {
    this.#o = options;
  }

  /** See VmUseCases.userData. */
  async userData(uuid: string): Promise<UserDataDigest> {
    const { monitor, inventory, registry, storage } = this.#o;
    const host = inventory.vm(uuid)?.host;
    const xml = monitor.domain(uuid)?.xml ?? (host && await registry.of(host).read(uuid));
    if (!xml) throw unknownVm(uuid, "read the user-data of");
    return await userDataDigest(storage.tpm, xml);
  }

  /** @throws VirtxError not_found */
  async get(uuid: string): Promise<Vm> {
    const { monitor, vms, registeredVms } = this.#o;
    if (vms.isOnlyRegistered(uuid)) return await registeredVms.get(monitor.uuid, uuid, "not_defined");
    const domain = vms.find(uuid, "get");
    const parsed = shown(domain);
    const { def, operations } = parsed;
    const flaw = domain.xml === undefined ? this.#whyUntold(uuid) : domain.flaw;
    const name = domain.xml === undefined ? undefined : libvirtName(domain.xml);
    const machine = machineInXml(domain.xml);
    const pause = monitor.ioPauses.get(uuid), lastend = this.#o.ends?.of(uuid);
    const [guard, pending, sized] = await Promise.all([
      this.#o.guestLeases.guardOf(domain),
      this.#o.pending.of(domain),
      withMeasuredSizes(def, domain.xml, this.#o),
    ]);
    const formerPaths = flaw === undefined ? await this.#formerPaths(domain.xml, sized) : [];
    // A guest keeps its accelerator until it ends.
    const emulated = isEmulated(domain.xml) !== (pending ?? []).some(({ field }) => field === "emulated");
    const waiting = this.#o.queue.waitingWork(uuid, this.#o.clock());
    return {
      uuid,
      def: sized,
      ...(name !== undefined && ![uuid, def.name].includes(name) && { libvirtname: name }),
      ...(formerPaths.length > 0 && { former_paths: formerPaths }),
      ...(machine && { machine }),
      ...(flaw !== undefined && { flaw }),
      ...(monitor.hasManagedSave(uuid) && { managedsave: true }),
      ...(emulated && { emulated }),
      ...(guard && { guard }),
      ...(pending && { pending }),
      ...(lastend && { lastend }),
      ...(waiting.length > 0 && { waiting }),
      runinfo: {
        runstate: domain.runstate,
        host: monitor.uuid,
        ...(pause &&
          { reason: "io_error", why: pause.why, since: pause.since, next: ruleFor(parsed, pause) }),
      },
      stats: { ...domain.stats, oplog: { items: operations } },
      ts: domain.ts,
    };
  }

  /** Only a disk that could not be measured may be another tool's overlay. */
  async #formerPaths(xml: string | undefined, sized: Vmdef): Promise<readonly FormerPath[]> {
    const { storage, log } = this.#o;
    const paths = [...formerDiskPaths(xml, sized)];
    const unmeasured = allDisks(sized).filter((disk) => isWritten(disk) && disk.size === 0);
    if (xml === undefined || unmeasured.length === 0) return paths;
    const looked = overlaidFiles(storage.reach, xml, unmeasured).then((bases) => {
      paths.push(...bases.filter((base) => !paths.some((known) => isSameData(known, base))));
    }).catch((error) => logFailure(log, "debug", "cannot read the backing files of a disk", error));
    await settlesWithin(BASES_TIMEOUT_MS, looked);
    return [...paths];
  }

  /** Why libvirt does not return a definition, as far as is known without asking it. */
  #whyUntold(uuid: string): string {
    const what = "libvirt does not report it now";
    try {
      this.#o.hypervisor.requireAnswers(uuid);
      return `${what}; try again when the VM's migration or other work has ended`;
    } catch (error) {
      if (error instanceof VirtxError) return `${what}: ${error.message}`;
      throw error;
    }
  }
}

/**
 * The definition with the current sizes of its images, or 0 where the size cannot be read now.
 * @param isVisible whether this host sees the same disk at that path as the VM's host
 */
export async function withMeasuredSizes(
  def: Vmdef,
  xml: string | undefined,
  { storage, log }: Pick<VmDetailsOptions, "storage" | "log">,
  isVisible: (disk: Disk) => boolean = () => true,
): Promise<Vmdef> {
  const sized = async (disk: Disk): Promise<Disk> => {
    if (!isVisible(disk)) return disk;
    const seen = storage.iscsi.lastSeen(disk.path); // a login for each request would flood the target
    if (seen !== undefined) return { ...disk, size: seen.sizeMiB };
    let { size } = disk;
    const looked = storage.disks.inspect(disk, layersOver(xml ?? "", disk.path)).then(({ sizeMiB }) => {
      size = sizeMiB;
    }).catch((error) => {
      logFailure(log, "debug", "cannot inspect disk", error, { path: disk.path });
    });
    await settlesWithin(SIZE_TIMEOUT_MS, looked);
    return { ...disk, size };
  };
  const [osdisk, ...disks] = await Promise.all(allDisks(def).map(sized));
  return { ...def, osdisk: osdisk ?? def.osdisk, disks };
}

/** The definition of a VM of this host, as the monitor has it, {@link withMeasuredSizes}. */
export async function measuredDefinition(
  uuid: string,
  options: Pick<VmDetailsOptions, "monitor" | "storage" | "log">,
): Promise<Vmdef | undefined> {
  const domain = options.monitor.domain(uuid);
  return domain && await withMeasuredSizes(shown(domain).def, domain.xml, options);
}

/** The readable part of a VM's definition. Without a definition, what libvirt reports otherwise. */
function shown({ uuid, xml, summary: { name, vcpus }, stats }: LocalDomain): ParsedDomain {
  return xml === undefined
    ? outline({ uuid, name, vcpus, memoryMiB: stats.memory_capacity })
    : showDomain(uuid, xml);
}
