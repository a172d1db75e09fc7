// SPDX-License-Identifier: GPL-2.0-or-later
import { differentStorage } from "../client/comparison.ts";
import { conditionsText } from "../cli/views/states.ts";
import type { HostItem } from "../client/hosts.ts";
import { recertificationText } from "../client/recertification.ts";
import { GONE_WORD, hostStateWord, isInOrder } from "../client/words.ts";
import { HostState } from "../model/enums.ts";
import type { Problem } from "../setup/problems.ts";
import type { Told } from "./told.ts";

/**
 * What is wrong with the cluster, as this host's virtxd sees it.
 * @param version of this program, which may be newer than the one that runs
 */
export function clusterProblems(told: Omit<Told, "pools" | "ha">, version: string): readonly Problem[] {
  const { hosts, faults, auditFlaw, recertification } = told;
  const problems: Problem[] = caFindings(told, "problems");
  for (const { reason, elsewhere } of faults) {
    if (!elsewhere && !problems.some(({ what }) => what === reason)) problems.push({ what: reason });
  }
  if (told.version !== version) {
    problems.push({
      what: `virtxd ${told.version} runs, but ${version} is installed`,
      todo: "systemctl restart virtxd",
    });
  }
  if (auditFlaw !== "") {
    problems.push({
      what: `The audit log of this host was changed ${auditFlaw}`,
      todo: "find out who did that; virtx audit shows what is left",
    });
  }
  if (recertification && recertification.waiting.length > 0) {
    problems.push({
      what: `The cluster CA is being rotated: ${recertificationText(recertification, Date.now())}`,
      todo: "start hosts that are unreachable; if one will not come back: virtx host remove NAME",
    });
  }
  for (const host of hosts) if (!isInOrder(host)) problems.push(problemOf(host));
  const storages = differentStorage(hosts);
  if (storages.length > 0) {
    const all = storages.map(({ name, storage }) => `${name} (${storage.slice(0, 8)})`).join(", ");
    problems.push({
      what: `The storage at /vms is not the same on all hosts: ${all}`,
      todo: "mount the same one on each of them",
    });
  }
  return [...problems, ...versionProblems(hosts)];
}

/** What is wrong with the cluster CA, or what could be better. */
export function caFindings({ ca }: Pick<Told, "ca">, kind: "problems" | "advice"): Problem[] {
  return (ca?.problems ?? []).filter(({ severity }) => (severity === "info") === (kind === "advice"))
    .map(({ reason, remedy }) => ({ what: reason, todo: remedy }));
}

function problemOf({ name, cstate, conditions, gone }: HostItem): Problem {
  if (gone) {
    const todo = `start it; if it will not come back: virtx host remove ${name}`;
    return { what: `Host ${name} is ${GONE_WORD}: Serf no longer knows it`, todo };
  }
  const why = conditions.length > 0 ? conditionsText(conditions) : hostStateWord(cstate);
  const todo = cstate === HostState.active ? `run virtxd doctor on ${name} for details` : `start ${name}`;
  return { what: `Host ${name} is degraded: ${why}`, todo };
}

function versionProblems(hosts: readonly HostItem[]): readonly Problem[] {
  const active = hosts.filter(({ cstate, version }) => cstate === HostState.active && version !== "");
  const versions = Map.groupBy(active, ({ version }) => version);
  if (versions.size < 2) return [];
  const all = [...versions].map(([version, on]) => `${version} on ${on.map(({ name }) => name).join(", ")}`);
  return [{
    what: `The hosts have different versions of virtxd: ${all.join("; ")}`,
    todo: "install the latest one on all of them",
  }];
}
