// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The engine defects that a guest can be open to, and how a start avoids each. Starts, the problem list,
 * `doctor` and the warnings of jobs all ask this.
 */
import { type DefectId, hasDefect } from "../../model/engine_defects.ts";
import { type Message, msg } from "../../model/message.ts";
import { versionNumber } from "../../model/version_number.ts";
import { discards, disksOfferingTrim, withoutTrim } from "../devices/ata_trim.ts";
import { hasDiscardingImage, withoutImageDiscard } from "../devices/image_discard.ts";
import { throttledWithThread, withoutThrottledThreads } from "../threadless.ts";
import type { XmlElement } from "../xml/element.ts";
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
  /** Turns a definition into the XML of a safe start. */
  readonly avoid: (xml: string) => string;
  /** What the user has asked for and does not get then. */
  readonly price?: (domain: XmlElement) => Message | undefined;
  /** The jobs that trigger the defect in a running guest. */
  readonly jobs: readonly DiskJob[];
}

const RULES: readonly Rule[] = [
  {
    defect: "qemu_ata_trim_deadlock",
    applies: (domain) => disksOfferingTrim(domain).length > 0,
    risk: msg`it hangs if the guest trims a SATA or IDE disk during a backup, snapshot or migration`,
    avoid: withoutTrim,
    price: (domain) =>
      disksOfferingTrim(domain).some(discards)
        ? msg`its SATA and IDE disks do not discard, because a TRIM can hang this host's QEMU; upgrade QEMU`
        : undefined,
    jobs: ["backup", "drain"],
  },
  {
    defect: "qemu_throttled_job",
    applies: (domain) => throttledWithThread(domain).length > 0,
    risk: msg`a backup can crash it while a disk has both a limit and an I/O thread`,
    avoid: withoutThrottledThreads,
    jobs: ["backup"],
  },
  {
    defect: "qemu_qcow2_discard_race",
    applies: hasDiscardingImage,
    risk: msg`it can corrupt a qcow2 disk if the guest discards a cluster while it writes to it`,
    avoid: withoutImageDiscard,
    price:
      () => msg`its qcow2 disks do not discard, because this host's QEMU could corrupt them; upgrade QEMU, or free
      their space with [virtx vm sparsify]`,
    jobs: [],
  },
];

/** How a definition starts safely on its QEMU. */
export function precautionsFor(
  definition: DomainOnQemu,
): readonly { readonly avoid: Rule["avoid"]; readonly warning: Message | undefined }[] {
  return openRules(definition).map(({ avoid, price }) => ({
    avoid,
    warning: price?.(readXml(definition.xml, "domain")),
  }));
}

/**
 * What a running guest is open to, because virsh or an earlier virtxd has started it, or it has changed
 * since.
 * @param job leaves out the defects that this job does not trigger
 */
export function exposuresOf(guest: DomainOnQemu, job?: DiskJob): readonly Exposure[] {
  return openRules(guest).filter(({ jobs }) => job === undefined || jobs.includes(job))
    .map(({ defect, risk }) => ({ defect, risk, remedy: msg`run [virtx vm restart]` }));
}

function openRules({ xml, qemuVersion }: DomainOnQemu): readonly Rule[] {
  const present = RULES.filter(({ defect }) => hasDefect(defect, qemuVersion));
  if (present.length === 0) return [];
  const domain = readXml(xml, "domain");
  return present.filter(({ applies }) => applies(domain));
}

/** libvirt 11.3 is the newest that is known to heed the block of disk statistics. */
const FIRST_UNBLOCKED_LIBVIRT = "11.4";

/** The exposure of a guest whose disks are being filled, if libvirt lets other programs crash it. */
export function streamExposures(
  guest: DomainOnQemu,
  libvirtVersion: number,
): readonly Exposure[] {
  const defect = "qemu_stream_query";
  if (!hasDefect(defect, guest.qemuVersion)) return [];
  if (libvirtVersion < versionNumber(FIRST_UNBLOCKED_LIBVIRT)) return [];
  return [{
    defect,
    risk: msg`it can crash if another program reads its disk statistics just when the copy of a disk ends`,
    remedy: msg`stop the programs that monitor libvirt on this host until its disks are copied`,
  }];
}
