// SPDX-License-Identifier: GPL-2.0-or-later
import { deadAfterS, failingAfterS, type LeaseTiming } from "../../../model/lease.ts";
import { overdueAfterMs } from "./bmc_trigger.ts";
import { SILENT_MS } from "./silence.ts";

/** Assumed for a fence device to act and confirm, and for a claim and QEMU's start. */
const DEVICE_S = 3;
const START_S = 3;

/** What would prove a host dead. A `late_bmc` has no heartbeat to go by, so it waits for sanlock. */
export type ProofMethod = "bmc" | "late_bmc" | "pool" | "unusable_pool" | "lease";

export interface FailoverFacts {
  readonly timing: LeaseTiming;
  /** The size of the cluster. */
  readonly hosts: number;
  /** The longest lease time of the NFS servers. 0 without NFS, and undefined if one is unknown. */
  readonly nfsLeaseS: number | undefined;
}

export interface FailoverTime {
  readonly seconds: number;
  /** What bounds it. */
  readonly why: string;
}

/** The time from a host's failure, at the worst moment, until its first VM's QEMU runs elsewhere. */
export function failoverTime(method: ProofMethod, facts: FailoverFacts): FailoverTime {
  const { seconds, why } = proofTime(method, facts);
  const { nfsLeaseS } = facts;
  if (nfsLeaseS === undefined) {
    return {
      seconds: seconds + START_S,
      why: `${why}; the NFS server's lease time is unknown and may be longer`,
    };
  }
  if (nfsLeaseS <= seconds) return { seconds: seconds + START_S, why };
  return {
    seconds: nfsLeaseS + START_S,
    why: `the NFS server keeps a dead host's locks for its lease time of ${nfsLeaseS} s; ` +
      `a shorter one would allow ${seconds + START_S} s`,
  };
}

function proofTime(method: ProofMethod, { timing, hosts }: FailoverFacts): FailoverTime {
  // Serf probes, and then suspects a host for 4 s × log10 of the cluster's size.
  const silenceS = 4 + Math.ceil(4 * Math.max(1, Math.log10(hosts))) + SILENT_MS / 1_000;
  const bySilence = { seconds: silenceS + DEVICE_S, why: `fenced after ${silenceS} s of silence` };
  // sanlock reads the other hosts only when it renews its own lease.
  const noticeS = 2 * timing.ioTimeoutS + 1;
  switch (method) {
    case "pool":
      return bySilence;
    case "bmc": {
      const overdueS = overdueAfterMs(timing) / 1_000;
      if (overdueS < silenceS) return bySilence;
      const why = `fenced after ${overdueS} s without a lease renewal (2 × lease-io-timeout + 3 s)`;
      return { seconds: overdueS + 1 + DEVICE_S, why };
    }
    case "late_bmc":
      return {
        seconds: failingAfterS(timing) + noticeS + DEVICE_S,
        why: `no usable heartbeat, so a hung host is fenced when its lease fails after ${
          failingAfterS(timing)
        } s`,
      };
    default:
      return {
        seconds: deadAfterS(timing) + noticeS,
        why: `no ${method === "lease" ? "" : "usable "}fence device, so its lease must expire (${
          deadAfterS(timing)
        } s)`,
      };
  }
}
