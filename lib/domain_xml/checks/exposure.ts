// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Which engine defects a VM is open to until it is changed or restarted. The problem list, `doctor` and the
 * warnings of jobs all ask this.
 */
import { type DefectId, hasDefect } from "../../model/engine_defects.ts";
import { type Message, msg } from "../../model/message.ts";
import { versionNumber } from "../../model/version_number.ts";
import { discards, disksOfferingTrim } from "../devices/ata_trim.ts";
import { throttledWithThread } from "../threadless.ts";
import { attribute, child, children, type XmlElement } from "../xml/element.ts";
import { readXml } from "../xml/read.ts";

/** A domain's XML, with the version of the QEMU that runs it or would. */
export interface DomainOnQemu {
  readonly xml: string;
  readonly qemuVersion: number;
}

/** QEMU's backup job, which replication also uses, or anything else that waits until the disks are idle. */
export type DiskJob = "backup" | "drain";

export interface Exposure {
  readonly defect: DefectId;
  /** What can happen to its QEMU, which is the subject. */
  readonly risk: Message;
  /** An instruction, in lower case. */
  readonly remedy: Message;
}

interface Rule {
  readonly defect: DefectId;
  readonly applies: (domain: XmlElement) => boolean;
  readonly risk: Message;
  /** What the definition needs before a restart helps. Without it, every start by virtxd is safe. */
  readonly change?: Message;
  /** The jobs that trigger the defect in a running guest. */
  readonly jobs: readonly DiskJob[];
}

const RULES: readonly Rule[] = [
  {
    defect: "qemu_ata_trim_deadlock",
    applies: (domain) => disksOfferingTrim(domain).length > 0,
    risk: msg`it hangs if the guest trims a SATA or IDE disk during a backup, snapshot or migration`,
    jobs: ["backup", "drain"],
  },
  {
    defect: "qemu_throttled_job",
    applies: (domain) => throttledWithThread(domain).length > 0,
    risk: msg`a backup can crash it while a disk has both a limit and an I/O thread`,
    change: msg`run [virtx vm modernize]`,
    jobs: ["backup"],
  },
  {
    defect: "qemu_qcow2_discard_race",
    applies: (domain) =>
      children(child(domain, "devices"), "disk").some((disk) =>
        discards(disk) && attribute(child(disk, "driver"), "type") === "qcow2"
      ),
    risk: msg`it can corrupt a qcow2 disk if the guest discards a cluster while it writes to it`,
    change: msg`upgrade QEMU, or turn discard off with [virtx vm update --disk]`,
    jobs: [],
  },
];

/**
 * @param definition with the installed QEMU
 * @param guest undefined if the VM is off
 * @param job leaves out the defects that this job does not trigger
 */
export function exposuresOf(
  definition: DomainOnQemu,
  guest: DomainOnQemu | undefined,
  job?: DiskJob,
): readonly Exposure[] {
  const isOpen = (rule: Rule, domain: DomainOnQemu | undefined): boolean =>
    domain !== undefined && hasDefect(rule.defect, domain.qemuVersion) &&
    rule.applies(readXml(domain.xml, "domain"));
  return RULES.flatMap((rule): readonly Exposure[] => {
    const { defect, risk, change, jobs } = rule;
    if (job !== undefined && !jobs.includes(job)) return [];
    const needsRestart = isOpen(rule, guest);
    if (job !== undefined && !needsRestart) return [];
    if (change !== undefined && isOpen(rule, definition)) {
      return [{ defect, risk, remedy: guest ? msg`${change}, and then [virtx vm restart]` : change }];
    }
    return needsRestart ? [{ defect, risk, remedy: msg`run [virtx vm restart]` }] : [];
  });
}

/** libvirt 11.3 is the newest that is known to heed the block of disk statistics. */
const FIRST_UNBLOCKED_LIBVIRT = "11.4";

/** The exposure of a guest whose disks are being filled, if libvirt lets other programs crash it. */
export function streamExposures(
  guest: DomainOnQemu | undefined,
  libvirtVersion: number,
): readonly Exposure[] {
  const defect = "qemu_stream_query";
  if (guest === undefined || !hasDefect(defect, guest.qemuVersion)) return [];
  if (libvirtVersion < versionNumber(FIRST_UNBLOCKED_LIBVIRT)) return [];
  return [{
    defect,
    risk: msg`it can crash if another program reads its disk statistics just when the copy of a disk ends`,
    remedy: msg`stop the programs that monitor libvirt on this host until its disks are copied`,
  }];
}
