// SPDX-License-Identifier: GPL-2.0-or-later
import { hostStateText, runstateWord } from "../../client/words.ts";
import type { HostStatus } from "../../model/api.gen.ts";
import type { Evacuation } from "../../model/cluster/host_status.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import type { HostRow, Operation } from "../live/messages.ts";
import { cluster } from "../live/store.ts";

/** Each has a colour and a shape of its own. */
export type Tone = "good" | "off" | "busy" | "warn" | "bad" | "unknown";

export function Badge({ tone, text }: { readonly tone: Tone; readonly text: string }) {
  return <span class={`badge ${tone}`}>{capitalised(text)}</span>;
}

/** "migrate" becomes "Migrate". */
export function capitalised(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

const WORDS: Readonly<Partial<Record<Runstate, string>>> = {
  [Runstate.poweroff]: "off",
  [Runstate.startup]: "starting",
  [Runstate.terminating]: "stopping",
  [Runstate.pmsuspended]: "suspended",
};

/** A run state in a plain word. */
export function stateWord(runstate: Runstate): string {
  return WORDS[runstate] ?? runstateWord(runstate);
}

/** The state of a host, and what does not work there. */
export function HostBadge(
  { host, status }: { readonly host: HostRow; readonly status?: HostStatus | undefined },
) {
  const { cstate, conditions } = host;
  const state = hostStateText(host);
  const isWithdrawn = status?.state === "maintenance" || status?.state === "cordoned";
  if (isWithdrawn && state === "active") {
    const evacuation = status.evacuation?.state;
    const text = evacuation === "unknown" ? "maintenance, guests unknown" : status.summary;
    return <Badge tone={evacuation ? EVACUATION_TONES[evacuation] : "warn"} text={text} />;
  }
  const active = conditions.length === 0 ? "good" : "warn";
  const tone = cstate === HostState.active ? active : cstate === HostState.left ? "off" : "bad";
  return <Badge tone={tone} text={isWithdrawn ? `${state}, ${status.state}` : state} />;
}

const EVACUATION_TONES: Readonly<Record<Evacuation["state"], Tone>> = {
  draining: "busy",
  occupied: "bad",
  busy: "busy",
  empty: "off",
  rebooting: "busy",
  unknown: "unknown",
};

/** How far an operation is, such as " 42 %". Empty if it does not tell. */
export function progressText({ progress }: Operation): string {
  return progress?.total ? ` ${Math.floor(100 * progress.done / progress.total)} %` : "";
}

/** The state of an operation. */
export function OperationState({ operation }: { readonly operation: Operation }) {
  const { state } = operation;
  if (cluster.isUnderWay(operation)) return <Badge tone="busy" text={state + progressText(operation)} />;
  const tone = ({ running: "unknown", completed: "good", failed: "bad", cancelled: "off" } as const)[state];
  return <Badge tone={tone} text={state === "running" ? "unknown" : state} />;
}

/** Where a migration leads, or has led: " to virt2". Empty for other operations. */
export function targetText({ op, progress, result }: Operation): string {
  const target: unknown = op === "VmMigrate" && (Object(result).host ?? progress?.target);
  return typeof target === "string" ? ` to ${cluster.hostName(target)}` : "";
}

/** The name of a VM, which leads to it if it exists. */
export function VmLink({ uuid, knownAs }: { readonly uuid: string; readonly knownAs?: string }) {
  const name = knownAs && knownAs !== uuid && !cluster.vms.has(uuid) ? knownAs : cluster.vmName(uuid);
  return cluster.vms.has(uuid) ? <a href={`/ui/vms/${uuid}`}>{name}</a> : <span>{name}</span>;
}

/** The name of a host, which leads to it. */
export function HostLink({ uuid }: { readonly uuid: string }) {
  return <a href={`/ui/hosts/${uuid}`}>{cluster.hostName(uuid)}</a>;
}
