// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { HostFault } from "../model/cluster/host_condition.ts";
import { isUuid } from "../model/uuid.ts";
import type { ByteReader, ByteWriter } from "./bytes.ts";

/**
 * The report of a host in addition to its record: its faults, and the hosts that do not answer it. In an HI
 * it follows the stamp (faults int16, count uint16, each UUID as two uint64, problems int32). Over HTTP it is
 * part of the state. The prototype neither sends nor reads it.
 */
export interface HostReport {
  readonly faults: readonly HostFault[];
  /** UUIDs, at most {@link UNANSWERED_MAX}. */
  readonly unanswered: readonly string[];
  /** The digest of its problems, or 0 if it has none. */
  readonly problems?: number | undefined;
}

/** The report of a host without faults. */
export const NO_FAULTS: HostReport = { faults: [], unanswered: [] };

/** The most hosts in a report. A host usually watches fewer, and more would not fit. */
const UNANSWERED_MAX = 8;

/** The bit of each fault. Later versions may add some. */
const BITS: readonly (readonly [HostFault, number])[] = [["libvirt", 1], ["storage", 2], ["serf", 4]];

const HEADER_BYTES = 4;
const UUID_BYTES = 16;
const DIGEST_BYTES = 4;

const TEXT_MAX = 64;
/** The most faults that are read. */
const FAULTS_MAX = 16;

/** An invalid report counts as none, so that the rest of the message can be used. */
export const HostReportSchema = z.object({
  faults: z.array(z.string().max(TEXT_MAX)).max(FAULTS_MAX)
    .transform((told) => BITS.flatMap(([fault]) => told.includes(fault) ? [fault] : [])),
  unanswered: z.array(z.string().refine(isUuid)).max(UNANSWERED_MAX),
  problems: z.int32().optional(),
}).optional().catch(undefined);

/** Writes a report at the end of a record. */
export function writeReport(writer: ByteWriter, { faults, unanswered, problems }: HostReport): void {
  writer.int16(BITS.reduce((sum, [fault, bit]) => faults.includes(fault) ? sum | bit : sum, 0));
  const told = unanswered.slice(0, UNANSWERED_MAX);
  writer.count(told.length);
  for (const uuid of told) {
    const digits = uuid.replaceAll("-", "");
    writer.uint64(digits.slice(0, 16));
    writer.uint64(digits.slice(16));
  }
  if (problems !== undefined) writer.int32(problems);
}

/** Reads a report from the rest of a record. Undefined if there is no valid one. */
export function readReport(reader: ByteReader): HostReport | undefined {
  if (reader.remaining < HEADER_BYTES) return undefined;
  const bits = reader.int16("faults");
  const count = reader.int16("hosts that do not answer");
  if (count < 0 || count * UUID_BYTES > reader.remaining) return undefined;
  const unanswered: string[] = [];
  for (let rest = Math.min(count, UNANSWERED_MAX); rest > 0; rest--) {
    const digits = reader.uint64("host") + reader.uint64("host");
    unanswered.push(digits.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, "$1-$2-$3-$4-$5"));
  }
  const faults = BITS.flatMap(([fault, bit]) => bits & bit ? [fault] : []);
  const hasDigest = count <= UNANSWERED_MAX && reader.remaining >= DIGEST_BYTES;
  return { faults, unanswered, ...hasDigest && { problems: reader.int32("problems") } };
}

/** Whether both reports are equal. */
export function isSameReport(a: HostReport, b: HostReport): boolean {
  return a.faults.join() === b.faults.join() && a.unanswered.join() === b.unanswered.join() &&
    a.problems === b.problems;
}
