// SPDX-License-Identifier: GPL-2.0-or-later
import {
  capacity,
  DEVICE_IDENTIFICATION,
  deviceKind,
  identifier,
  INQUIRY,
  lunNumbers,
  READ_CAPACITY_16,
  REPORT_LUNS,
} from "./scsi.ts";
import { type Login, Session, SessionError } from "./session.ts";

/**
 * A process that logs in at one target, asks it, and ends. libiscsi parses whatever the target sends, and
 * waits as long as the target likes. In a process of its own it can be killed at a deadline, and its crash
 * does not end virtxd. The request comes on standard input, since it has a password.
 */

/** How many targets of a portal are listed. */
const TARGETS_MAX = 256;

/** Without a target, it asks for the names of the targets. */
export interface ProbeRequest extends Login {
  /** Default: all disks that the target shows. */
  readonly luns?: readonly number[] | undefined;
}

/** A LUN that is a disk, or why it cannot be used. */
export type ProbedLun =
  | { readonly lun: number; readonly identity: string; readonly bytes: number }
  | { readonly lun: number; readonly problem: string };

type ProbeAnswer =
  | { readonly targets: readonly string[]; readonly luns: readonly ProbedLun[] }
  | { readonly failed: "library" | "login" | "list"; readonly reason: string };

const NO_DISK = "the LUN is not a disk";

/** Answers the request on standard input as JSON on standard output. */
export async function serveProbe(): Promise<void> {
  const request: ProbeRequest = await new Response(Deno.stdin.readable).json();
  await new Blob([JSON.stringify(probe(request))]).stream().pipeTo(Deno.stdout.writable);
}

function probe(request: ProbeRequest): ProbeAnswer {
  let session: Session | undefined;
  try {
    session = new Session(request);
    const answer = request.target === undefined
      ? { targets: session.targets(TARGETS_MAX), luns: [] }
      : { targets: [], luns: probeLuns(session, request.luns) };
    session.end();
    return answer;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return { failed: "library", reason: error.message };
    if (!(error instanceof SessionError)) throw error;
    return { failed: session === undefined ? "login" : "list", reason: error.message };
  }
}

function probeLuns(session: Session, wanted: readonly number[] | undefined): readonly ProbedLun[] {
  const luns = (wanted ?? lunNumbers(session.read(0, REPORT_LUNS))).map((lun) => probeLun(session, lun));
  return wanted === undefined ? luns.filter((lun) => !("problem" in lun && lun.problem === NO_DISK)) : luns;
}

function probeLun(session: Session, lun: number): ProbedLun {
  const missing = { lun, problem: `the target has no LUN ${lun}, or does not show it to this host` };
  try {
    const kind = deviceKind(session.read(lun, INQUIRY));
    if (kind !== "disk") return kind === "none" ? missing : { lun, problem: NO_DISK };
    const bytes = capacity(session.read(lun, READ_CAPACITY_16));
    if (bytes === undefined) return { lun, problem: "the LUN reports a size that no disk has" };
    return { lun, identity: identifier(session.read(lun, DEVICE_IDENTIFICATION)), bytes };
  } catch (error) {
    if (!(error instanceof SessionError)) throw error;
    if (error.message.includes("LOGICAL_UNIT_NOT_SUPPORTED")) return missing;
    return { lun, problem: `the LUN does not report what it is: ${error.message}` };
  }
}
