// SPDX-License-Identifier: GPL-2.0-or-later
/** The report in words, for the terminal, the web UI and the printed page alike. */
import { drillOutcome } from "../../../model/storage/drill.ts";
import type { Login } from "./logins.ts";
import type { Copy, Drill } from "./places.ts";
import type { CopyFinding, Finding, Report } from "./report.ts";

type TimeText = (time: number) => string;

export const IMMUTABLE_MEANING =
  "A copy is out of reach if no credential of this cluster can delete it: one in a " +
  "vault, or under S3 Object Lock. A protected backup and a replica are not.";
export const LOGINS_MEANING = "Accounts that have a second factor are not listed.";

const LOGIN_WORDS: Readonly<Record<Login["kind"], string>> = {
  token: "token",
  certificate: "certificate",
  invitation: "invitation or reset of",
  sso: "SSO by",
  remote: "users of remote",
  "remote-key": "key of remote",
  "remote-invitation": "invitation of remote",
  "vault-key": "key of vault",
  "vault-invitation": "invitation of vault",
  "host-invitation": "join token",
  host: "",
};

export function copyText({ status, latest, incomplete }: CopyFinding, timeText: TimeText): string {
  const textOf = ({ kind, place, taken }: Copy): string => `${timeText(taken)}, ${kind} ${place}`;
  const lacking = incomplete && `${textOf(incomplete)} lacks ${incomplete.lacks.join(" and ")}`;
  if (status === "none" && lacking) return `incomplete: ${lacking}`;
  const counted = latest === undefined
    ? status
    : status === "found"
    ? textOf(latest) + (latest.lacks.length > 0 ? `, skips ${latest.lacks.join(" and ")}` : "")
    : `unknown; perhaps ${textOf(latest)}`;
  return lacking ? `${counted}; ${lacking}` : counted;
}

export function drillText({ status, latest }: Finding<Drill>, timeText: TimeText): string {
  return status === "unknown" ? status : drillOutcome(latest, timeText);
}

export function loginText({ kind, name }: Login): string {
  return `${LOGIN_WORDS[kind]} ${name}`.trimStart();
}

export function summaryText({ vms }: Report): string {
  const count = (counts: (finding: CopyFinding) => unknown): number =>
    vms.filter(({ immutable }) => counts(immutable)).length;
  const found = count(({ status }) => status === "found");
  const lacking = count(({ status, incomplete }) => status === "none" && incomplete);
  const stale = count(({ status, incomplete }) => status === "found" && incomplete);
  const unknown = count(({ status }) => status === "unknown");
  return [
    `VMs with a copy that no credential of this cluster can delete: ${found} of ${vms.length}.`,
    stale > 0 && `For ${stale} of those, the newer copies lack disks.`,
    lacking > 0 && `For ${lacking}, such copies lack disks, and do not count.`,
    unknown > 0 && `For ${unknown}, that is unknown.`,
  ].filter(Boolean).join(" ");
}
