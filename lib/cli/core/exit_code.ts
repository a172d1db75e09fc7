// SPDX-License-Identifier: GPL-2.0-or-later
import type { ErrorCode, ErrorKind, VirtxError } from "../../model/error.ts";

/** The exit codes of virtxd. Those from 64 on are from sysexits(3), the others are the client's own. */
export const ExitCode = {
  ok: 0,
  /** The cluster refused or failed, or some of several changes failed. */
  refused: 1,
  /** `apply --dry-run` has found differences. */
  drift: 2,
  /** There is no such VM, host or operation. */
  notFound: 4,
  /** The VM's state does not allow it, somebody else changed it, or a name is taken or ambiguous. */
  conflict: 5,
  /** EX_USAGE: the command line or a definition is wrong. */
  usage: 64,
  /** EX_UNAVAILABLE: libvirt, Serf, an address to listen at, or a server is not available. */
  unavailable: 69,
  /** EX_SOFTWARE: a defect of virtxd. */
  internal: 70,
  /** EX_IOERR: the output could not be written. */
  output: 74,
  /** EX_TEMPFAIL: the time limit has passed. */
  timeout: 75,
  /** EX_NOPERM: not enough rights. */
  denied: 77,
  /** EX_CONFIG: a configuration file or variable is wrong. */
  config: 78,
  /** Ended by Ctrl-C: 128 and the number of SIGINT, as in shells. */
  interrupted: 130,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** The exit code of the client after a failure. */
export function exitCodeOf({ kind, code }: VirtxError): ExitCode {
  return BY_CODE[code] ?? BY_KIND[kind];
}

const BY_CODE: Readonly<Partial<Record<ErrorCode, ExitCode>>> = {
  bad_configuration: ExitCode.config,
  output_failed: ExitCode.output,
};

const BY_KIND: Readonly<Record<ErrorKind, ExitCode>> = {
  invalid: ExitCode.usage,
  unauthenticated: ExitCode.denied,
  denied: ExitCode.denied,
  not_found: ExitCode.notFound,
  duplicate: ExitCode.conflict,
  stale: ExitCode.conflict,
  conflict: ExitCode.conflict,
  refused: ExitCode.refused,
  too_many_requests: ExitCode.refused,
  internal: ExitCode.internal,
  unimplemented: ExitCode.refused,
  unreachable: ExitCode.unavailable,
  unavailable: ExitCode.unavailable,
  timeout: ExitCode.timeout,
  storage: ExitCode.refused,
  loop: ExitCode.refused,
  cancelled: ExitCode.refused,
};

/** What the client's exit codes mean, for help. */
export const EXIT_CODE_MEANINGS: readonly (readonly [code: string, meaning: string])[] = [
  ["0", "done"],
  ["1", "the cluster refused or could not do it; or some of several failed"],
  ["2", "apply --dry-run: the cluster differs from the files"],
  ["4", "there is no such VM, host or operation"],
  [
    "5",
    "the state of the VM does not allow it, someone else has changed it in the meantime, or a name is " +
    "taken or ambiguous",
  ],
  ["64", "wrong usage, or a definition that breaks a rule"],
  ["69", "no server answers, or the host of the VM is unreachable"],
  ["70", "an internal error in virtxd"],
  ["74", "the output could not be written, for example because the disk is full"],
  ["75", "not done in the time given by --timeout"],
  ["77", "permission denied"],
  ["78", "wrong configuration"],
  ["130", "interrupted by Ctrl-C"],
];
