// SPDX-License-Identifier: GPL-2.0-or-later
/** The report in words, for the terminal, the web UI and the printed page alike. */
import type { Copy, Drill, Finding, Login, Report } from "./report.ts";

type TimeText = (time: number) => string;

export const IMMUTABLE_MEANING =
  "A copy is out of reach if no credential of this cluster can delete it: one in a " +
  "vault, or under S3 Object Lock. A protected backup and a replica are not.";
export const LOGINS_MEANING = "Accounts are not listed, since each has a second factor.";

export function copyText(finding: Finding<Copy>, timeText: TimeText): string {
  return findingText(finding, "none", ({ kind, place, taken }) => `${timeText(taken)}, ${kind} ${place}`);
}

export function drillText(finding: Finding<Drill>, timeText: TimeText): string {
  return findingText(
    finding,
    "never",
    ({ passed, time }) => `${passed ? "passed" : "failed"} ${timeText(time)}`,
  );
}

function findingText<T>({ status, latest }: Finding<T>, none: string, text: (found: T) => string): string {
  return latest === undefined ? status === "none" ? none : status : text(latest);
}

export function loginText({ kind, name }: Login): string {
  return kind === "host"
    ? name
    : `${kind === "sso" ? "SSO by" : kind === "remote" ? "users of remote" : kind} ${name}`;
}

export function summaryText({ vms }: Report): string {
  const count = (status: string): number => vms.filter(({ immutable }) => immutable.status === status).length;
  const unknown = count("unknown") > 0 ? ` For ${count("unknown")}, that is unknown.` : "";
  return `VMs with a copy that no credential of this cluster can delete: ${
    count("found")
  } of ${vms.length}.${unknown}`;
}
