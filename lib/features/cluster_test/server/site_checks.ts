// SPDX-License-Identifier: GPL-2.0-or-later
/** The checks that need no VM: those of `storage check`, `network check` and `host fence test`. */
import type { Pool, PoolVerdict } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import type { Subject } from "../model/checks.ts";
import { hostsAfter, isLocal, type TestHost } from "../model/plan.ts";
import type { TestApi } from "./api.ts";
import type { Results } from "./results.ts";

/** How many hosts ask each BMC. All pairs would take hours in a large cluster. */
const FENCE_ASKERS = 3;
const FENCE_PARALLEL = 8;
const FINDINGS_SHOWN = 5;

/** Returns the hosts on which the pool works. */
export async function checkPool(
  api: TestApi,
  results: Results,
  pool: Pool,
  hosts: readonly TestHost[],
): Promise<TestHost[]> {
  const subject = (host: string): Subject => ({ check: "storage", host, target: pool.path });
  const checked = await results.attempt(subject(""), () => verdictsOn(api, pool));
  if (!checked) return [];
  const working: TestHost[] = [];
  for (const host of hosts) {
    const found = checked.value.find((verdict) => verdict.host === host.uuid);
    const isMounted = pool.hosts.some((view) => view.host === host.uuid && view.health !== "not_mounted");
    if (isLocal(pool) && !isMounted) {
      results.skip(subject(host.name), "this local pool is not mounted there");
      continue;
    }
    const { verdict, problems = ["the host does not have this pool"], warnings = [] } = found ?? {};
    const detail = [...problems, ...warnings.map(({ message }) => message)].join("; ");
    results.add(subject(host.name), {
      result: verdict === "ok" ? "passed" : "failed",
      ms: checked.ms,
      detail,
    });
    if (verdict === "ok") working.push(host);
  }
  return working;
}

/** `storage check` only knows shared file pools and Ceph. For the others, their health counts. */
async function verdictsOn(
  api: TestApi,
  pool: Pool,
): Promise<readonly Omit<PoolVerdict, "name">[]> {
  const { uuid, kind, hosts } = pool;
  if (kind !== "lvm" && !isLocal(pool)) return (await api.call("POST /storage/{uuid}/check", { uuid })).hosts;
  return hosts.map(({ host, health, reason, warnings = [] }) =>
    health === "ok"
      ? { host, verdict: "ok", problems: [], warnings }
      : { host, verdict: "failed", problems: [reason], warnings }
  );
}

export async function checkNetworks(
  api: TestApi,
  results: Results,
  hosts: readonly TestHost[],
): Promise<void> {
  const subject = (target: string): Subject => ({ check: "network", host: "", target });
  const networks = (await results.attempt(subject(""), () => api.call("GET /networks")))?.value.items;
  if (networks?.length === 0) results.skip(subject(""), "there is no managed network");
  for (const { name } of networks ?? []) {
    await results.check(subject(name), async () => {
      const checked = await api.call("POST /networks/{name}/check", { name });
      // A host that is down or left out is no fault of the network.
      const findings = checked.findings.filter(({ from, to }) =>
        hosts.some((host) => host.name === from || host.name === to)
      );
      if (findings.length === 0) return;
      const shown = findings.slice(0, FINDINGS_SHOWN).map(({ from, to, message }) =>
        `${from}${to && ` to ${to}`}: ${message}`
      );
      if (findings.length > shown.length) shown.push(`and ${findings.length - shown.length} more`);
      throw new VirtxError("unreachable", shown.join("; "));
    });
  }
}

/** Only reads the power state. */
export async function checkFencing(
  api: TestApi,
  results: Results,
  hosts: readonly TestHost[],
  allHosts: readonly TestHost[],
): Promise<void> {
  const subject = (host: string): Subject => ({ check: "fence", host, target: "" });
  const devices = (await results.attempt(subject(""), () => api.call("GET /fence-devices")))?.value.items;
  if (devices === undefined) return;
  if (devices.length === 0) return results.skip(subject(""), "no host has a fence device");
  await forEachConcurrently(FENCE_PARALLEL, hosts, async (host) => {
    const { uuid, name } = host;
    if (!devices.some((device) => device.host === uuid)) {
      return results.skip(subject(name), "it has no fence device");
    }
    const others = hostsAfter(host, allHosts).slice(0, FENCE_ASKERS);
    const askers = others.length > 0 ? others : [host];
    await results.check(subject(name), async () => {
      for (const from of askers) {
        const { power } = await api.call("POST /hosts/{uuid}/fence-device/test", {
          uuid,
          query: { from: from.uuid },
        });
        if (power !== "on") {
          throw new VirtxError("conflict", `${name} runs, but its BMC says that the power is ${power}`);
        }
      }
      return `from ${askers.map((asker) => asker.name).join(", ")}`;
    });
  });
}
