// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides which hosts and pools a test uses. */
import type { HostListItem, Pool, PoolList } from "../../../model/api.gen.ts";
import { architectureNamed } from "../../../model/architecture.ts";
import { HostState } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";

export interface TestHost {
  readonly uuid: string;
  readonly name: string;
  readonly arch: string;
  /** Why it gets no VM. */
  readonly obstacle: {
    readonly result: "failed" | "skipped";
    readonly detail: string;
    readonly remedy?: string;
  } | undefined;
}

export interface TestPlan {
  readonly hosts: readonly TestHost[];
  /** With those that were not selected. */
  readonly allHosts: readonly TestHost[];
  readonly pools: readonly Pool[];
}

/** UUIDs. An empty list selects all. */
export interface Selection {
  readonly hosts: readonly string[];
  readonly pools: readonly string[];
}

/** @throws VirtxError no_such_host, no_such_pool */
export function planTest(
  wanted: Selection,
  site: {
    readonly hosts: readonly HostListItem[];
    readonly drained: readonly string[];
    readonly storage: PoolList;
  },
): TestPlan {
  // A LUN is left out: it is one disk, and may have somebody's data.
  const { items, lvm = [], network = [] } = site.storage;
  const allHosts = site.hosts.map(({ uuid, fields }) => ({
    uuid,
    name: fields.name,
    arch: fields.cpuarch.arch,
    obstacle: obstacleOf(fields, site.drained.includes(uuid)),
  })).sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  return {
    allHosts,
    hosts: selected(allHosts, wanted.hosts, "host"),
    pools: selected([...items, ...lvm, ...network], wanted.pools, "pool"),
  };
}

/** Whether each host has its own. /vms is shared, even if it is a local disk of the host that exports it. */
export function isLocal({ kind, path }: Pool): boolean {
  return kind === "local" && path !== SHARED_ROOT;
}

/** The other hosts as a ring, beginning after this one. */
export function hostsAfter(host: TestHost, hosts: readonly TestHost[]): readonly TestHost[] {
  const index = hosts.indexOf(host);
  return [...hosts.slice(index + 1), ...hosts.slice(0, index)].filter(({ obstacle }) => !obstacle);
}

function selected<T extends { readonly uuid: string }>(
  all: readonly T[],
  wanted: readonly string[],
  kind: "host" | "pool",
): readonly T[] {
  const unknown = wanted.find((uuid) => !all.some((one) => one.uuid === uuid));
  if (unknown) {
    throw new VirtxError(`no_such_${kind}`, `Cannot test the cluster: there is no ${kind} ${unknown}`);
  }
  return wanted.length === 0 ? all : all.filter(({ uuid }) => wanted.includes(uuid));
}

function obstacleOf(host: HostListItem["fields"], isDrained: boolean): TestHost["obstacle"] {
  if (isDrained) return { result: "skipped", detail: "it is in maintenance" };
  if (host.cstate !== HostState.active) return { result: "failed", detail: "it is not active" };
  if (host.conditions.length > 0) {
    return {
      result: "failed",
      detail: host.conditions.map(({ reason }) => reason).join("; "),
      remedy: `Run virtxd doctor on ${host.name}`,
    };
  }
  if (host.runs === "prototype") {
    return {
      result: "failed",
      detail: "it runs openSUSE/virtx",
      remedy: `Install virtxd on ${host.name}`,
    };
  }
  if (architectureNamed(host.cpuarch.arch) === undefined) {
    return { result: "skipped", detail: "the test guest needs x86_64 or aarch64" };
  }
  return undefined;
}
