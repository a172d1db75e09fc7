// SPDX-License-Identifier: GPL-2.0-or-later
import type { ProblemUseCases } from "../api/routes/problems.ts";
import { VirtxError } from "../model/error.ts";
import { HostViews } from "../problems/host_views.ts";
import { LocalProblems } from "../problems/local_problems.ts";
import { type HostView, ProblemList } from "../problems/problem_list.ts";
import { regularly } from "../std/regularly.ts";
import { systemTimers as timers } from "../std/timers.ts";
import { parse } from "../wire/check.ts";
import { type ClusterProblem, HOST_PROBLEMS_PATH, HostProblemsSchema } from "../wire/problem_list.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import type { VmManagement } from "./vm_management.ts";
import { hasOtherHosts } from "../model/remedies/problem_remedies.ts";

const ANNOUNCE_MS = 1_000, ANSWER_MS = 3_000;
const ANSWER_MAX_BYTES = 64 * 1024 * 1024;

type MarkMuted = (problems: readonly ClusterProblem[]) => readonly ClusterProblem[];

export interface Problems extends ProblemUseCases {
  readonly merged: ProblemList;
  /** Sets what marks the muted problems. */
  readonly useMutes: (mark: MarkMuted) => void;
  readonly hosts: () => readonly HostView[];
  /** Gets JSON from another host. */
  readonly ask: (host: string, path: string) => Promise<unknown>;
}

/** Announces this host's problems, and lists those of the cluster. */
export function openProblems(
  held: AsyncDisposableStack,
  { health, metrics, clock }: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage & VmManagement,
): Problems {
  const { hostUuid: self, hypervisor, inventory, cluster, peers, operations } = parts;
  const own = new LocalProblems({
    self,
    health,
    hasOtherHosts: () => hasOtherHosts(inventory),
    clock,
    timers,
  });
  for (const operation of operations.list({ limit: Infinity }).reverse()) own.note(operation);
  held.use(operations.watch((operation) => own.note(operation)));
  const local = () => own.read();
  held.use(regularly(ANNOUNCE_MS, () => {
    const reason = "libvirt answers no call that changes a VM";
    if (hypervisor.stuck) {
      health.report("libvirt stuck", {
        code: "libvirt_unavailable",
        cause: "libvirt",
        reason,
        blocking: true,
      });
    } else health.clear("libvirt stuck");
    cluster.tellProblems(local().digest);
  })).run();

  const { signal } = held.adopt(new AbortController(), (stop) => stop.abort());
  const ask = async (host: string, path: string) => {
    const peer = cluster.member(host)?.peer;
    if (peer === undefined) throw new VirtxError("unreachable", "Serf does not know it");
    if (peer.prototype) throw new VirtxError("unimplemented", "it runs openSUSE/virtx");
    return await peers.askJson(peer, { path, timeoutMs: ANSWER_MS, signal }, ANSWER_MAX_BYTES);
  };
  const views = held.use(
    new HostViews({
      self,
      inventory,
      conditionsOf: (host) => cluster.conditionsOf(host),
      digestOf: (host) => cluster.problemsDigestOf(host),
      settings: () => parts.objects.hostSettings.cached,
      timers,
    }),
  );
  const hosts = () => views.all();
  let markMuted: MarkMuted = (problems) => problems;
  const merged = new ProblemList({
    self,
    hosts,
    local,
    ask: async (host) => parse(HostProblemsSchema, await ask(host, HOST_PROBLEMS_PATH), "its answer"),
    vmName: (uuid) => inventory.vm(uuid)?.name ?? parts.hooks.foreignVmName(uuid),
    withMutes: (problems) => markMuted(problems),
    clock,
    timers,
  });
  // Subjects as labels would make hosts × problems series.
  metrics.gauge("virtxd_problems", "Problems of the whole cluster, by code and severity", function* () {
    const groups = Map.groupBy(merged.snapshot().problems, ({ code, severity }) => code + severity);
    for (const { 0: first, length: value } of groups.values()) {
      if (first) yield { labels: { code: first.code, severity: first.severity }, value };
    }
  });
  const list = async () => {
    await merged.update(ANSWER_MS + 500, { withReasons: true });
    return merged.snapshot().problems;
  };
  return { merged, hosts, ask, local, list, useMutes: (mark) => markMuted = mark };
}
