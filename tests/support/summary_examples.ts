// SPDX-License-Identifier: GPL-2.0-or-later
/** What a weekly summary may be made of. */
import type { SummaryFacts } from "../../lib/features/report/model/summary.ts";
import type { ClusterProblem } from "../../lib/model/api.gen.ts";
import { PROBLEM_CODES, type ProblemCode } from "../../lib/model/problem_codes.ts";

const NOW = Date.UTC(2027, 0, 4, 8);
const day = (offset: number): number => NOW + offset * 86_400_000;
const vms = (...names: string[]) => names.map((name) => ({ uuid: name, name }));
const token = (
  name: string,
  created: number,
  expires: number,
) => ({ id: name, name, role: "viewer", by: "root", created: day(created), expires: day(expires) } as const);

function backup(vm: string, offset: number, passed?: boolean) {
  const test = passed === undefined ? undefined : { time: day(offset), passed } as never;
  return { vm, pool: "/vms/ds/nas", taken: day(offset), test, isTrusted: true, lacks: [], skipped: [] };
}

function problem(code: ProblemCode, kind: string, name: string, reason: string): ClusterProblem {
  const [severity, title] = PROBLEM_CODES[code];
  return {
    id: code + name,
    code,
    title,
    severity,
    subject: { kind, name },
    since: day(-2),
    reason,
    remedy: "",
    hosts: [],
  };
}

export const QUIET_WEEK: SummaryFacts = {
  now: NOW,
  hosts: ["virt1"],
  vms: vms("web1"),
  backups: { value: { items: [backup("web1", -1, true)], missing: [] } },
  targets: { value: [] },
  vaults: { value: [] },
  replicas: { value: [] },
  remotes: { value: [] },
  tokens: { value: [token("today", 0, 1)] },
  joinTokens: { value: [] },
  isUnsecured: false,
  users: { value: [] },
  policy: { value: { second_factor: false } as never },
  sso: { value: undefined },
  problems: [],
  pools: { value: [{ path: "/vms", forecast: { value: { growth: 1, full: day(400) } } }] },
  caExpires: { value: day(3_000) },
};

export const TROUBLED_WEEK: SummaryFacts = {
  ...QUIET_WEEK,
  hosts: ["virt1", "virt2"],
  vms: vms("db", "mail", "scratch", "web1", "web2"),
  backups: {
    value: {
      items: [backup("db", -1, false), backup("mail", -12), backup("web1", -1, true), backup("web2", -3)],
      missing: [],
    },
  },
  tokens: { value: [token("prometheus", -345, 20), token("tofu", -300, 50), token("today", 0, 1)] },
  pools: { value: [{ path: "/vms/ds/nas", forecast: { value: { growth: 9_000, full: day(41) } } }] },
  problems: [
    problem("pool_full", "pool", "/vms/ds/ssd", "/vms/ds/ssd is full: 0 MiB are free"),
    ...["mail", "web2"].map((name) =>
      problem(
        "backup_failed",
        "vm",
        name,
        `/vms/ds/nas/backups/0c206088-0dd2-4f71-9a55-3c1d2e4f5a6b/${name} cannot be written`,
      )
    ),
    {
      ...problem("clock_skew", "cluster", "", "the clock of virt2 is 9 s ahead"),
      muted: { until: day(3), by: "ann", note: "The NTP server is being replaced" },
    },
    problem(
      "token_expiring",
      "object",
      "tokens/prometheus",
      'token "prometheus" is only valid until 2027-01-24',
    ),
  ],
};
