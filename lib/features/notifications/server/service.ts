// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureHost } from "../../../daemon/feature.ts";
import { logPeriodicFailure } from "../../../diagnostics/defect.ts";
import { replacePrivateFile } from "../../../posix/private_file.ts";
import { readIfAny } from "../../../posix/read_if_any.ts";
import type { Notifier } from "./notifier.ts";
import { once } from "../../../std/once.ts";
import { regularly } from "../../../std/regularly.ts";
import { parse } from "../../../wire/check.ts";
import { type Ledger, LEDGER_PATH, LedgerSchema, type NotifyTarget } from "../schema/targets.ts";
import { VirtxError } from "../../../model/error.ts";
import { Expiry } from "./expiry.ts";
import { Mutes } from "./mutes.ts";
import { NOTIFY_TARGETS, PROBLEM_MUTES } from "./objects.ts";
import { Targets } from "./targets.ts";

const STEP_MS = 2_000;
const REVIEW_MS = 10_000;
const SENDERS = 3;

export interface NotifyUseCases {
  readonly mutes: Mutes;
  targets(): Promise<Targets>;
  /** The hosts that send, in order of precedence. */
  senders(): readonly { readonly uuid: string; readonly name: string }[];
  ledger(target: string): Promise<Ledger>;
}

/** Sends notifications. Their code is loaded once the cluster has a target. */
export function openNotifications(
  { context, core, resources, on, every, apiPorts }: FeatureHost,
): NotifyUseCases {
  const { directories, credentials, clock, timeScale, health, log } = context;
  const { hostUuid: self, inventory, cluster, storage, secrets } = core;
  const { merged, hosts, ask } = core.problems;
  const objects = core.kinds.of(NOTIFY_TARGETS);
  const stop = new AbortController();
  // It sees few of this host's problems and none of the others', so it cannot know that one is over.
  const isStandIn = context.standInReason !== undefined;
  const senders = () =>
    hosts().filter(({ down, digest }) => !down && digest !== undefined)
      .sort((a, b) => a.uuid < b.uuid ? -1 : 1).slice(0, SENDERS);
  const targets = once(async () => {
    const { Targets } = await import("./targets.ts");
    const host = { uuid: self, name: inventory.host(self)?.def.name ?? self };
    const refusal = () => storage.refusal({ atGlance: true });
    const weeklySummary = async () => {
      if (apiPorts.weeklySummary) return await apiPorts.weeklySummary(stop.signal);
      throw new VirtxError("unimplemented", "This host has no weekly summary");
    };
    const onTested = async (id: string) => (await notifier)?.noteRepair(id);
    return new Targets({
      objects,
      secrets,
      refusal,
      host,
      weeklySummary,
      onTested,
      signal: stop.signal,
      clock,
    });
  });
  let notifier: Promise<Notifier> | undefined;
  const load = async () => {
    const { Notifier } = await import("./notifier.ts");
    const file = directories.stateFile(self, "notifications.json");
    return new Notifier({
      self,
      targets: () => isStandIn ? problemTargets(objects.cached.values()) : objects.cached.values(),
      senders: () => senders().map(({ uuid }) => uuid),
      async snapshot() {
        await merged.update(STEP_MS / 2);
        return { ...merged.snapshot(), ...isStandIn && { isOver: () => false } };
      },
      ledgerOf: async (host, id) =>
        parse(LedgerSchema, await ask(host, `${LEDGER_PATH}/${id}`), "its answer"),
      send: async (target, batch) => await (await targets()).send(target, batch),
      sendSummary: async (target) => await (await targets()).sendSummary(target),
      sendHeartbeat: async (target) => await (await targets()).sendHeartbeat(target),
      stored: await readIfAny(file).catch(() => ""),
      save: (text) => replacePrivateFile(file, text),
      clock,
      timers: timeScale.timers,
      health,
      log,
    });
  };
  const ifUsed = () => notifier ??= objects.cached.size > 0 ? load() : undefined;
  let isRecovered = false;
  on("recovered", () => isRecovered = true);
  const steps = regularly(timeScale.period(STEP_MS), async () => {
    // A starting or removed host has a wrong picture of the others.
    if (!(isRecovered || isStandIn) || !ifUsed() || !cluster.caughtUp) return;
    if (credentials?.isRevoked(credentials.current)) return;
    await (await notifier)?.step();
  }, (error) => logPeriodicFailure(log, "cannot send notifications", error));
  resources.defer(async () => {
    steps[Symbol.dispose]();
    stop.abort();
    await steps.idle;
    await (await notifier)?.[Symbol.asyncDispose]();
  });
  const mutes = new Mutes({
    objects: core.kinds.of(PROBLEM_MUTES),
    problems: core.problems.list,
    clock,
    log,
  });
  core.problems.useMutes((problems) => mutes.mark(problems));
  every(REVIEW_MS, "delete the mutes that have ended", async () => {
    if (!mutes.exist || senders()[0]?.uuid !== self || await storage.refusal({ atGlance: true })) return;
    await merged.update(STEP_MS);
    await mutes.deleteEnded(merged.snapshot().problems);
  });
  const expiry = new Expiry({
    access: core.access,
    file: directories.stateFile(self, "token-use.json"),
    clientCa: context.config.clientCa,
    targets: () => [...objects.cached.values()],
    health,
    clock,
  });
  every(REVIEW_MS, "check what expires", () => expiry.review());
  resources.defer(() =>
    expiry.saveUses().catch((error) => logPeriodicFailure(log, "cannot record the use of tokens", error))
  );
  return { mutes, targets, senders, ledger: async (id) => (await ifUsed())?.ledger(id) ?? [] };
}

/** The targets without heartbeats and summaries, which would say that all is well. */
function problemTargets(targets: Iterable<NotifyTarget>): readonly NotifyTarget[] {
  return [...targets].filter(({ heartbeat }) => !heartbeat).map((target) => ({ ...target, summary: false }));
}
