// SPDX-License-Identifier: GPL-2.0-or-later
import { differentStorage } from "../../../client/comparison.ts";
import { type HostItem, hostNames } from "../../../client/hosts.ts";
import { ifAnswered, ifKnown, orTell, type TellUnknown } from "../../../client/optional.ts";
import { hostSettingsIfKnown, hostStatusesIfKnown } from "../../../client/placement.ts";
import { poolsIfKnown } from "../../../client/pools.ts";
import { recertificationText } from "../../../client/recertification.ts";
import type { PoolItem } from "../../../client/storage.ts";
import type { VmItem } from "../../../client/vms.ts";
import { GONE_WORD, hostStateWord, hostVersionText, isInOrder, runstateWord } from "../../../client/words.ts";
import { HostState, Runstate } from "../../../model/enums.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { warningOfUnknown } from "../../core/unknown.ts";
import type { Style } from "../../output/colours.ts";
import { type DetailLine, renderDetails } from "../../output/details.ts";
import { amount, counted, nameList } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { caLines, caRecord } from "../../views/ca_status.ts";
import { redundancyLine } from "../../views/capacity.ts";
import { hostCountText, outOfServiceLines } from "../../views/host_status.ts";
import { isAlarming } from "../../views/pool_words.ts";
import { poolLine, poolRecord } from "../../views/pool_list.ts";
import { problemLines, problemRecord } from "../../views/problem_list.ts";
import { conditionsText, hostStateStyle, runstateStyle } from "../../views/states.ts";
import { listedMemory } from "../../../model/cluster/memory_budget.ts";

/** The most operations that are counted. */
const OPERATIONS = "1000";

/** How long N+1 may take. It is left out after that. */
const PLAN_MS = 8_000;

const OPEN_TO_ALL =
  "anyone who can reach a host controls all VMs; run virtx cluster secure once no host runs openSUSE/virtx";

/** `cluster status`. */
export async function run(context: Context): Promise<ExitCode> {
  const cluster = await context.cluster();
  const tell = warningOfUnknown(context);
  // For a health check, problems that cannot be read are not "none".
  let areProblemsUnknown = false;
  const reportUnknownProblems: TellUnknown = (what, reason) => {
    areProblemsUnknown = true;
    tell(what, reason);
  };
  const [hosts, vms, operations, faults, pools, settings, statuses, plan, listed] = await Promise.all([
    cluster.hosts(),
    cluster.vms(),
    cluster.operations({ state: "running", limit: OPERATIONS }),
    cluster.faults(),
    poolsIfKnown(cluster, tell),
    hostSettingsIfKnown(cluster, tell),
    hostStatusesIfKnown(cluster, tell),
    ifAnswered(cluster.call("POST /placement/plan", { body: { loseany: 1 }, timeoutMs: PLAN_MS })),
    ifKnown(orTell(cluster.call("GET /problems"), "the problems", reportUnknownProblems)),
  ]);
  const active = hosts.filter(({ cstate }) => cstate === HostState.active);
  const [first] = active;
  const storage = first && (await ifKnown(cluster.host(first.uuid)))?.storageavailable;
  // Only that host can tell, and it must not keep this waiting.
  const hasSigner = hosts.some((host) => host.signer && isInOrder(host));
  const recertification = hasSigner ? await cluster.recertification() : undefined;
  const ca = await ifKnown(cluster.call("GET /cluster/ca"));
  const gone = hosts.filter((host) => host.gone);
  const differing = differentStorage(hosts);
  const versions = Map.groupBy(active, hostVersionText);
  const prototypes = active.filter(({ runs }) => runs === "prototype");
  const unsigned = hosts.filter((host) => host.unsigned);
  const disordered = hosts.filter((host) => !isInOrder(host));
  const maintained = hosts.filter(({ uuid }) => settings.get(uuid)?.maintenance);
  const closed = new Set(statuses?.items.filter(({ state }) => state !== "active").map(({ host }) => host));
  const open = active.filter(({ uuid }) => !closed.has(uuid));
  const problems = listed?.items ?? [];
  const hasProblems = problems.some(({ severity }) => severity !== "info");
  // A host that is still catching up says so only at /readyz.
  const amiss = hasProblems ? [] : faults.filter(({ elsewhere }) => !elsewhere);
  const hostCounts = counts(hosts, ({ cstate }) => cstate);
  const vmCounts = counts(vms, ({ runstate }) => runstate);
  const status = {
    server: cluster.server.endpoint,
    insecure: cluster.server.isInsecure,
    hosts: hosts.length,
    gone: gone.map(({ name }) => name),
    hoststates: named(hostCounts, hostStateWord),
    hostcounts: statuses?.counts ?? null,
    hoststatuses: statuses?.items ?? null,
    versions: Object.fromEntries([...versions].map(([version, on]) => [version, on.map(({ name }) => name)])),
    vms: vms.length,
    vmstates: named(vmCounts, runstateWord),
    notinorder: Object.fromEntries(disordered.map((host) => [host.name, reasonOf(host)])),
    // An overcommitted host takes nothing from the others.
    memoryavailable: sum(active, ({ memoryavailable }) => Math.max(0, memoryavailable)),
    memoryheadroom: sum(active, (host) => Math.max(0, listedMemory(host).headroom)),
    memoryleft: sum(open, (host) => Math.max(0, listedMemory(host).headroom)),
    hpavailable: sum(active, ({ hpavailable }) => Math.max(0, hpavailable)),
    storageavailable: storage ?? null,
    maintenance: maintained.map(({ name }) => name),
    nplusone: plan?.fits ?? null,
    pools: pools.map(poolRecord),
    operations: operations.items.length,
    silent: operations.missing.map(({ name }) => name),
    heedless: Object.fromEntries(prototypes.map(({ name, runs }) => [name, runs])),
    unsigned: unsigned.map(({ name }) => name),
    faults: faults.map(({ reason }) => reason),
    problems: problems.map(problemRecord),
    differentstorage: Object.fromEntries(differing.map((host) => [host.name, host.storage])),
    recertification: recertification ?? null,
    ca: ca ? caRecord(ca) : null,
  };
  const lines: readonly DetailLine[] = [
    ["Answered by", status.server],
    ...status.insecure ? [["Insecure", OPEN_TO_ALL, "yellow"] as const] : [],
    [
      "Hosts",
      statuses ? hostCountText(statuses) : summary(hosts.length, hostCounts, hostStateWord),
      worst(hosts),
    ],
    ...gone.length > 0
      ? [
        [
          "Gone",
          `${nameList(gone)}; if a host will not come back, use virtx host remove`,
          "red",
        ] as const,
      ]
      : [],
    ...disordered.filter((host) => !host.gone).map((host) =>
      ["Degraded", `${host.name}: ${reasonOf(host)}`, "red"] as const
    ),
    ...statuses ? outOfServiceLines(statuses) : [],
    ...!statuses && maintained.length > 0
      ? [["Maintenance", `${nameList(maintained)}, until virtx host resume`, "yellow"] as const]
      : [],
    ...versions.size > 0 ? [versionLine(versions)] : [],
    ["VMs", summary(vms.length, vmCounts, runstateWord), worstVm(vms)],
    ["Memory left", `${amount(status.memoryleft)} on ${counted(open.length, "active host")}`],
    ...status.hpavailable > 0 ? [["Hugepages left", amount(status.hpavailable)] as const] : [],
    ...plan && hosts.length > 1 ? [redundancyLine(plan)] : [],
    ...storage !== undefined ? [["Storage left", amount(storage)] as const] : [],
    ...pools.map((pool) => poolLine(pool, hostNames(hosts))),
    ...differing.length > 0
      ? [["Not shared", `/vms is not the same on ${storagesOf(differing)}`, "red"] as const]
      : [],
    ...prototypes.length > 0
      ? [["Ownership not enforced", prototypeText(prototypes), "yellow"] as const]
      : [],
    ...unsigned.length > 0
      ? [
        [
          "Not signed",
          `hosts take definitions without a signature from /vms until ${nameList(unsigned)} can sign them: ` +
          "upgrade all hosts",
          "yellow",
        ] as const,
      ]
      : [],
    ...ca ? caLines(ca, context.now()) : [],
    ...recertification
      ? [["CA rotation", recertificationText(recertification, context.now()), "yellow"] as const]
      : [],
    ...amiss.map(({ reason }) => ["Problem", sanitize(reason), "red"] as const),
    ...problemLines(problems),
    ["Running", counted(status.operations, "operation")],
    ...status.silent.length > 0 ? [["No answer from", status.silent.join(", "), "yellow"] as const] : [],
  ];
  await context.printer.one(
    { name: () => status.server, record: () => status },
    status,
    () => renderDetails([{ lines }], context.out.colours),
  );
  const hasFaults = hasProblems || areProblemsUnknown || amiss.length > 0;
  const isBad = disordered.length + differing.length + status.silent.length > 0;
  return isBad || hasFaults || pools.some(isAmiss) ? ExitCode.refused : ExitCode.ok;
}

/**
 * Whether a pool needs an administrator. A host tells by itself if it cannot use /vms, and a pool may be
 * meant for some hosts only.
 */
function isAmiss(pool: PoolItem): boolean {
  const isBroken = pool.hosts.some(({ health }) => ["silent", "unusable", "other_storage"].includes(health));
  return isAlarming(pool) || (isBroken && pool.name !== SHARED_ROOT);
}

/** Why a host is not in order. openSUSE/virtx only reports its state. */
function reasonOf({ cstate, conditions, gone }: HostItem): string {
  if (gone) return GONE_WORD;
  return conditions.length > 0 ? conditionsText(conditions) : hostStateWord(cstate);
}

/**
 * "0.7.0", or "0.8.0 on virt1 and virt2; 0.7.0 on virt3" during an upgrade. The most frequent one comes
 * first.
 */
function versionLine(versions: ReadonlyMap<string, readonly HostItem[]>): DetailLine {
  if (versions.size === 1) return ["Version", sanitize([...versions.keys()].join(""))];
  const groups = [...versions].sort(([, a], [, b]) => b.length - a.length);
  return [
    "Versions",
    groups.map(([version, hosts]) => `${sanitize(version)} on ${nameList(hosts)}`).join("; "),
    "yellow",
  ];
}

/** Explains what does not work as long as these hosts are in the cluster. */
function prototypeText(hosts: readonly HostItem[]): string {
  const names = hosts.map(({ name }) => `${name} (prototype)`);
  return `by ${names.join(", ")}: the records of who has a VM or a disk, and the trash. ` +
    "Two hosts may use the same disk, and files that are deleted there cannot be restored";
}

/** "virt1 (0b8b3f3a), virt2 (5c1d7e20)". */
function storagesOf(hosts: readonly HostItem[]): string {
  return hosts.map(({ name, storage }) => `${name} (${storage.slice(0, 8)})`).join(", ");
}

function counts<T, K>(all: readonly T[], key: (item: T) => K): ReadonlyMap<K, number> {
  const found = new Map<K, number>();
  for (const item of all) found.set(key(item), (found.get(key(item)) ?? 0) + 1);
  return found;
}

function named<K>(found: ReadonlyMap<K, number>, word: (key: K) => string): Record<string, number> {
  return Object.fromEntries([...found].map(([key, count]) => [word(key), count]));
}

/** "3: 2 active, 1 failed". */
function summary<K>(total: number, found: ReadonlyMap<K, number>, word: (key: K) => string): string {
  const parts = [...found].sort(([, a], [, b]) => b - a).map(([key, count]) => `${count} ${word(key)}`);
  return total === 0 ? "none" : parts.length === 1 ? parts.join("") : `${total}: ${parts.join(", ")}`;
}

function sum<T>(all: readonly T[], of: (item: T) => number): number {
  return all.reduce((total, item) => total + of(item), 0);
}

function worst(hosts: readonly HostItem[]): Style | undefined {
  const [first] = hosts.filter((host) => !isInOrder(host)).sort((a, b) => b.cstate - a.cstate);
  return hostStateStyle(first ?? { cstate: HostState.active, conditions: [] });
}

function worstVm(vms: readonly VmItem[]): Style | undefined {
  const bad = vms.find(({ runstate }) => runstate === Runstate.none || runstate === Runstate.crashed);
  return bad === undefined ? undefined : runstateStyle(bad.runstate);
}
