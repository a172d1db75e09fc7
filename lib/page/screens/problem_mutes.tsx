// SPDX-License-Identifier: GPL-2.0-or-later
/** Shows that a problem is muted, and offers to change that. */
import type { JSX } from "preact";
import { displayName } from "../../model/access/principal.ts";
import type { ClusterProblem } from "../../model/api.gen.ts";
import type { Group } from "../../model/problem_groups.ts";
import { cluster } from "../live/store.ts";
import { dateText } from "../parts/dates.ts";

export function MuteNote({ problem: { muted } }: { readonly problem: ClusterProblem }): JSX.Element | null {
  if (muted === undefined) return null;
  const { until, by, note } = muted;
  return (
    <p class="hint">Muted until {dateText(until)}{by && ` by ${displayName(by)}`}{note && `: ${note}`}</p>
  );
}

export function MuteButton({ problems }: { readonly problems: Group<ClusterProblem> }): JSX.Element | null {
  const verb = problems[0].muted ? "unmute" : "mute";
  if (!problems.every(mayMute)) return null;
  const open = async (): Promise<void> => (await import("../actions/mute_forms.ts"))[verb](problems);
  return (
    <>
      {" · "}
      <button type="button" class="link" onClick={open}>
        {verb === "mute" ? "Mute" : "Unmute"}
        {problems.length > 1 && " all"}
      </button>
    </>
  );
}

function mayMute({ subject, severity }: ClusterProblem): boolean {
  if (!cluster.link.user?.scope) return cluster.may("operator");
  const vm = cluster.vms.get(subject.uuid ?? "");
  return vm !== undefined && cluster.mayOperate(vm) && severity !== "critical";
}
