// SPDX-License-Identifier: GPL-2.0-or-later
/** Applies `exposuresOf` to the VMs of this host, with the XML and the QEMU that their guests really have. */
import type { Health } from "../diagnostics/health.ts";
import {
  type DiskJob,
  type DomainOnQemu,
  type Exposure,
  exposuresOf,
  streamExposures,
} from "../domain_xml/checks/exposure.ts";
import { isStreaming } from "../domain_xml/copies/streams.ts";
import { libvirtName } from "../domain_xml/libvirt_name.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { guestQemuVersion } from "../libvirt/running_qemu.ts";
import { VirtxError } from "../model/error.ts";
import { joined, mention, type Message, msg, safe } from "../model/message.ts";
import type { HostMonitor } from "./monitor.ts";

type Engines = Pick<
  Hypervisor,
  "driver" | "hypervisorVersion" | "libvirtVersion" | "liveXml" | "qemuStarted"
>;

interface Domain {
  readonly uuid: string;
  /** Its definition. */
  readonly xml: string;
}

/** The operations that always run such a job. Clones, exports and updates know when theirs do. */
const JOB_OF_OPERATION: Readonly<Record<string, DiskJob>> = {
  VmBackup: "backup",
  VmReplicate: "backup",
  ReplicaSync: "backup",
  ReplicaVerify: "backup",
  SnapshotCreate: "drain",
  SnapshotDelete: "drain",
  VmMigrate: "drain",
  VmPause: "drain",
};

/** @param job leaves out the defects that it does not trigger */
export async function exposuresOfVm(
  hypervisor: Engines,
  { uuid, xml }: Domain,
  job?: DiskJob,
): Promise<readonly Exposure[]> {
  if (hypervisor.driver !== "QEMU" || startOf(hypervisor, xml) === undefined) return [];
  const guest = await guestOnQemu(hypervisor, await hypervisor.liveXml(uuid));
  const exposures = exposuresOf(guest, job);
  if (job !== undefined || !isStreaming(xml)) return exposures;
  return [...exposures, ...streamExposures(guest, hypervisor.libvirtVersion)];
}

/** @param xml of a running guest, which keeps the QEMU that it has started with */
export async function guestOnQemu(
  hypervisor: Pick<Hypervisor, "hypervisorVersion">,
  xml: string,
): Promise<DomainOnQemu> {
  return { xml, qemuVersion: await guestQemuVersion(xml) ?? await hypervisor.hypervisorVersion() };
}

/** The warning for a job that can hang or crash a guest. It never keeps the job from running. */
export async function jobWarning(
  hypervisor: Engines,
  domain: Domain,
  job: DiskJob,
): Promise<Message | undefined> {
  const exposures = await exposuresOfVm(hypervisor, domain, job).catch(unlessUnreadable) ?? [];
  if (exposures.length === 0) return undefined;
  return joined(
    exposures.map(({ risk, remedy }) => msg`its QEMU has a defect: ${risk}; to be safe, ${remedy}`),
    "; ",
  );
}

/** {@link jobWarning} for an operation of the API or of a schedule. */
export function operationWarning(
  { hypervisor, monitor }: { readonly hypervisor: Engines; readonly monitor: Pick<HostMonitor, "domain"> },
  operation: string,
  uuid: string,
): Promise<Message | undefined> | undefined {
  const job = JOB_OF_OPERATION[operation];
  const xml = job && monitor.domain(uuid)?.xml;
  return job && xml ? jobWarning(hypervisor, { uuid, xml }, job) : undefined;
}

/** Keeps a problem for each VM that is exposed. */
export class ExposedVms {
  /** What each VM's verdict was based on. While that stays, libvirt is not asked again. */
  readonly #judged = new Map<string, { readonly xml: string; readonly engines: string }>();

  constructor(
    private readonly hypervisor: Engines,
    private readonly monitor: Pick<HostMonitor, "domain" | "domains">,
    private readonly health: Health,
  ) {}

  async report(): Promise<void> {
    const { hypervisor, monitor, health } = this;
    for (const uuid of this.#judged.keys()) {
      if (!monitor.domain(uuid) && this.#judged.delete(uuid)) health.clear(`exposure ${uuid}`);
    }
    const installed = await hypervisor.hypervisorVersion();
    for (const { uuid, xml, summary, arriving } of [...monitor.domains()]) {
      if (xml === undefined || arriving) continue;
      const engines = `${installed} ${startOf(hypervisor, xml)}`;
      const judged = this.#judged.get(uuid);
      if (judged?.xml === xml && judged.engines === engines) continue;
      const exposures = await exposuresOfVm(hypervisor, { uuid, xml }).catch(unlessUnreadable);
      if (exposures === undefined) continue;
      this.#judged.set(uuid, { xml, engines });
      this.#report(uuid, summary.name, exposures);
    }
  }

  #report(uuid: string, name: string, exposures: readonly Exposure[]): void {
    const cause = `exposure ${uuid}`;
    if (exposures.length === 0) return void this.health.clear(cause);
    const risks = joined(exposures.map(({ risk, defect }) => msg`${risk} (${safe(defect)})`), "; ");
    const remedies = new Map(exposures.map(({ remedy }) => [remedy.text, remedy]));
    this.health.report(cause, {
      code: "vm_exposed",
      subject: `vm:${uuid}`,
      reason: msg`the QEMU of VM "${mention.vm(name, uuid)}" has a defect: ${risks}`,
      causes: exposures.map(({ risk, defect }) => ({
        key: defect,
        reason: msg`the QEMU of VM "${mention.vm(name, uuid)}" has a defect: ${risk} (${safe(defect)})`,
      })),
      remedy: msg`To be safe, ${joined([...remedies.values()], "; ")}`,
    });
  }
}

function startOf(hypervisor: Engines, xml: string): number | undefined {
  const name = libvirtName(xml);
  return name === undefined ? undefined : hypervisor.qemuStarted(name);
}

/** The guest has just ended, or libvirt is down, which other code reports. */
function unlessUnreadable(error: unknown): undefined {
  if (!(error instanceof VirtxError)) throw error;
  return undefined;
}
