// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../../../diagnostics/defect.ts";
import { invalidRequest } from "../../../http/body.ts";
import { respondJson } from "../../../http/respond.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import { guardedEdit, type Mode } from "../../../model/dry_run.ts";
import { fieldIssue, VirtxError } from "../../../model/error.ts";
import { type MessageLike, msg, safe } from "../../../model/message.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { nfsSource, parseNfsExport } from "../../../model/storage/nfs_export.ts";
import { mountPointProblem, poolId } from "../../../model/storage/pool.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import { VOLUME_POOLS } from "../../../registry/volume_pool_record.ts";
import { listed } from "../../../std/listed.ts";
import type { FailedChecks } from "../../../storage/failed_checks.ts";
import type { CheckedHosts, StepAnswers } from "../../../storage/pool_check.ts";
import {
  type HostVerdict,
  POOL_STEP_PATH,
  PoolAdditionSchema,
  PoolCheckSchema,
  type PoolFindings,
  PoolFindingsSchema,
  type PoolStep,
  PoolStepSchema,
} from "../../../wire/pool_checks.ts";
import type { PoolJson, PoolListJson } from "../../../wire/storage.ts";
import * as z from "../../../wire/zod.ts";
import { askHosts } from "../../pipeline/ask_hosts.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Exchange } from "../../pipeline/exchange.ts";
import type { NfsMounts } from "../../pipeline/feature_ports.ts";
import { addObjectChange } from "../../pipeline/object_change.ts";
import { networkPoolAt, networkVerdicts, type SecretRouting } from "./network_pools.ts";
import { collect, type PoolLookup } from "./storage.ts";
import { forgetVolumePool } from "./volume_pools.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

/** A host answers after 20 s at the latest, also if the pool hangs. */
const STEP_MS = 30_000;
/** More than for lists, because each host may wait for the pool. */
const CONCURRENCY = 128;

type PoolAddition = z.DataOf<typeof PoolAdditionSchema>;

const ForgetQuery = z.strictObject({
  force: z.enum(["true", "false"]).optional().openapi({
    description:
      "Even if it is not known of some hosts whether they use it. An LVM pool: leave its LUN as it is",
  }),
});

/** Dependencies of the operations below. */
export interface PoolChecking extends PoolLookup {
  /** Carries out a step on this host. */
  readonly probe: (step: PoolStep) => Promise<PoolFindings>;
  readonly failedChecks: Pick<FailedChecks, "read" | "replace">;
  readonly isBackupsOnly: (path: string) => Promise<boolean>;
  readonly isMountPoint: (path: string) => Promise<boolean>;
  /** See Pools.assignHost. */
  readonly assignHost: (path: string, host: string | undefined) => Promise<void>;
  readonly nfsMounts?: () => Promise<NfsMounts> | undefined;
  readonly removalWarning?: (path: string) => MessageLike | undefined;
}

/** Operations that add, check and forget pools of files. */
export function addPoolCheckOperations(endpoints: Endpoints, o: PoolChecking & SecretRouting): void {
  endpoints.add(
    {
      id: "StorageAdd",
      access: "admin",
      method: "post",
      path: "/storage",
      tag: "Storage",
      summary: "Add a file pool",
      description:
        "With a source, the hosts mount that NFS export; a dry run only connects to its server. Otherwise each " +
        "host must have mounted it at the same path. It is checked as by StorageCheck. Unless that fails on a " +
        "host, the pool gets its id, and no host uses another file system in its place. After a failure, new " +
        "mounts are removed. The request can be repeated.",
      body: { schema: PoolAdditionSchema, example: { path: "/vms/ds/fast" } },
      target: ({ body }) => body.path,
      answers: {
        200: { description: "It is a pool. Some hosts may not be checked", schema: PoolCheckSchema },
      },
      failures: ["not_found", "conflict", "storage"],
      dryRun: ({ body, exchange }) => add(o, exchange, body, { isDryRun: true }),
    },
    async ({ body, exchange }) =>
      respondJson(200, { uuid: poolId(body.path), path: body.path, hosts: await add(o, exchange, body) }),
  );

  endpoints.add({
    id: "StorageCheck",
    access: "admin",
    method: "post",
    path: "/storage/{uuid}/check",
    tag: "Storage",
    summary: "Check a file pool on every host",
    description:
      "Each host writes a small file, reads it back and locks it. Then it has to find the files and the locks " +
      "of the others. The files are removed afterwards. A failure is kept as the pool's failed_check, and as " +
      "a problem, until a check passes. A host that is down or times out changes neither.",
    answers: { 200: { description: "The verdict of each host, even if it is bad", schema: PoolCheckSchema } },
    failures: ["not_found"],
  }, async ({ uuid, exchange }) => {
    const list = await collect(o, exchange),
      { pool: { path, kind, assigned, backups_only: isBackupsOnly = false } } = find(list, uuid, "check");
    const hosts = { ...hostsOf(o, assigned), mayBeLocal: kind === "local" && path !== SHARED_ROOT };
    return respondJson(200, {
      uuid,
      path,
      hosts: inNetworkPool(path)
        ? networkVerdicts(o, list, path)
        : await check(o, hosts, path, isBackupsOnly),
    });
  });

  addObjectChange(endpoints, {
    id: "StorageForget",
    access: "admin",
    method: "delete",
    path: "/storage/{uuid}",
    tag: "Storage",
    summary: "Forget a pool",
    description:
      "No VM may have a disk in it. What StorageAdd has mounted is unmounted, and no host may have another " +
      "mount there. Its mount point is an ordinary directory from then on. No file of the pool is touched. An LVM pool must be empty, and becomes an " +
      "ordinary LUN. Only LVM pools have an ETag.",
    query: ForgetQuery,
    at: ({ uuid }) => networkPoolAt(o, uuid) && o.signer(),
    catchUp: o.catchUp,
    answers: { 204: { description: "The pool was removed" } },
    failures: ["not_found", "conflict", "storage"],
    kind: VOLUME_POOLS,
  }, ({ uuid, query, exchange }, mode) => forget(o, exchange, uuid, query.force === "true", mode));

  endpoints.add({
    id: "PoolStep",
    access: "peer",
    method: "post",
    path: POOL_STEP_PATH,
    tag: "Between hosts",
    summary: "Carry out a step of the check of a pool",
    body: { schema: PoolStepSchema },
    answers: { 200: { description: "What this host has found", schema: PoolFindingsSchema } },
  }, async ({ body }) => respondJson(200, await o.probe(body)));
}

async function check(
  o: PoolChecking,
  hosts: CheckedHosts,
  path: string,
  isBackupsOnly: boolean,
  { isDryRun }: Mode = {},
): Promise<readonly HostVerdict[]> {
  if (isDryRun) {
    const { checkPool } = await import("../../../storage/pool_check.ts");
    return (await checkPool(path, hosts, isBackupsOnly)).verdicts;
  }
  const { checkAndRemember } = await import("../../../storage/check_memory.ts");
  return await checkAndRemember(path, hosts, o.failedChecks, isBackupsOnly);
}

/** Checks a pool that is to be added. @throws VirtxError conflict: that has failed on a host */
async function requireSound(
  o: PoolChecking,
  hosts: CheckedHosts,
  path: string,
  isBackupsOnly: boolean,
  mode: Mode,
): Promise<readonly HostVerdict[]> {
  const verdicts = await check(o, hosts, path, isBackupsOnly, mode);
  const failed = verdicts.filter(({ verdict }) => verdict === "failed");
  if (failed.length === 0) return verdicts;
  const issues = failed.flatMap(({ name, problems }) =>
    problems.map((problem) => (fieldIssue("path", msg`on ${name}: ${problem}`)))
  );
  const names = listed(failed.map(({ name }) => name));
  throw new VirtxError("conflict", msg`Cannot add pool ${path}: its check has failed on ${names}`, {
    issues,
  });
}

async function add(
  o: PoolChecking,
  exchange: Exchange,
  addition: PoolAddition,
  mode: Mode = {},
): Promise<readonly HostVerdict[]> {
  const { path, source, host } = addition;
  if (source === undefined && host !== undefined) {
    throw invalidRequest([{ field: "host", message: "is only for a pool with a source" }]);
  }
  const known = await listedPool(o, exchange, path);
  if (source === undefined) return await record(o, exchange, addition, known?.assigned, mode);

  const mounts = await requireMountable(o, addition, known);
  await using undo = new AsyncDisposableStack();
  const isNew = !known && !await o.isMountPoint(path); // its only host may be down
  if (isNew && !mode.isDryRun) undo.defer(() => dropFailedPool(o, exchange, mounts, path));
  const parsed = parseNfsExport(source);
  const hosts = [...hostsOf(o, host).names.keys()];
  await mounts.mount(path, typeof parsed === "string" ? source : nfsSource(parsed), hosts, undo, mode);
  if (mode.isDryRun) return [];
  const verdicts = await record(o, exchange, addition, host, mode);
  undo.move();
  return verdicts;
}

async function listedPool(
  o: PoolChecking,
  { principal }: Exchange,
  path: string,
): Promise<PoolJson | undefined> {
  return (await collect(o, { principal })).items.find((pool) => pool.path === path);
}

/** The checks of a pool with a source that need no host. */
async function requireMountable(
  o: PoolChecking,
  { path, host }: PoolAddition,
  known: PoolJson | undefined,
): Promise<NfsMounts> {
  const problem = mountPointProblem(path);
  if (problem !== undefined) throw invalidRequest([{ field: "path", message: problem }]);
  if (host !== undefined && hostsOf(o, host).names.size === 0) {
    throw new VirtxError("not_found", msg`Cannot add pool ${path}: there is no host ${host}`);
  }
  if (host !== undefined && known?.hosts.some((one) => one.host !== host)) {
    throw new VirtxError(
      "conflict",
      msg`Cannot add pool ${path} for a single host: it is a pool of other hosts; add it for all, or choose another name`,
    );
  }
  const mounts = await o.nfsMounts?.();
  if (mounts) return mounts;
  throw new VirtxError("conflict", msg`Cannot add pool ${path}: this host cannot mount NFS exports`);
}

/** Removes what is left of a new pool whose mount or check has failed. */
async function dropFailedPool(
  o: PoolChecking,
  exchange: Exchange,
  mounts: NfsMounts,
  path: string,
): Promise<void> {
  try {
    // Another request may have added it meanwhile.
    const pool = await listedPool(o, exchange, path);
    if (pool?.hosts.some(({ health }) => health !== "not_mounted")) return;
    await dropRecords(o, path);
    await mounts.removeMountPoint(path);
  } catch (error) {
    if (isDefect(error)) throw error; // otherwise the first failure says more, and the pool can be forgotten
  }
}

/** Checks a mounted file system, and makes it a pool. @param only the host that it is assigned to */
async function record(
  o: PoolChecking,
  exchange: Exchange,
  { path, source, backups_only: wanted }: PoolAddition,
  only: string | undefined,
  mode: Mode,
): Promise<readonly HostVerdict[]> {
  const cannot = msg`Cannot add pool ${path}`;
  const hosts = hostsOf(o, only);
  const wasBackupsOnly = await onStorage(cannot, () => o.isBackupsOnly(path));
  const isBackupsOnly = wanted ?? wasBackupsOnly;
  if (isBackupsOnly && !wasBackupsOnly) await requireNoDisks(o, exchange, path);
  // What is remembered must be about the pool as it is: missed locks go only once it refuses disks anyway,
  // and mounts that fail the check are removed again.
  const isChanged = isBackupsOnly !== wasBackupsOnly || source !== undefined;
  const verdicts = await requireSound(o, hosts, path, isBackupsOnly, isChanged ? { isDryRun: true } : mode);
  if (mode.isDryRun) return verdicts;
  // The check has shown that all hosts have the same storage, so one can record it for all.
  const step = { step: "add", path, check: crypto.randomUUID(), backups_only: wanted } as const;
  const [answer] = (await hosts.ask([only ?? o.hostUuid], step)).values();
  const problem = typeof answer === "string" ? answer : answer?.problems[0];
  if (problem !== undefined) throw new VirtxError("storage", msg`${cannot}: ${problem}`);
  if (source !== undefined) await onStorage(cannot, () => o.assignHost(path, only));
  if (!isChanged) return verdicts;
  await check(o, hosts, path, isBackupsOnly);
  await hosts.ask([...hosts.names.keys()], { ...step, step: "reload" });
  return verdicts;
}

/** @throws VirtxError conflict: a VM has a disk in the pool */
async function requireNoDisks(o: PoolChecking, exchange: Exchange, path: string): Promise<void> {
  const { vms = [] } = (await collect(o, exchange)).items.find((pool) => pool.path === path) ?? {};
  if (vms.length === 0) return;
  const names = listed(vms.map((vm) => o.inventory.vm(vm)?.name ?? vm).map(quoteIfNeeded));
  throw new VirtxError("conflict", msg`Cannot add pool ${path} for backups: VMs have disks there: ${names}`);
}

/** @returns a warning */
async function forget(
  o: PoolChecking,
  exchange: Exchange,
  uuid: string,
  force: boolean,
  mode: Mode = {},
): Promise<MessageLike | void> {
  const list = await collect(o, exchange);
  const ofVolumes = list.lvm.find((pool) => pool.uuid === uuid);
  if (ofVolumes !== undefined) return await forgetVolumePool(o, ofVolumes, force, mode);
  const { pool: { path, vms, hosts }, missing } = find(list, uuid, "forget");
  guardedEdit(mode, VOLUME_POOLS.name, { name: path }, () => undefined);
  const refuse = (why: MessageLike) => new VirtxError("conflict", msg`Cannot forget pool ${path}: ${why}`);
  if (path === SHARED_ROOT) throw refuse(msg`the cluster keeps its records there`);
  if (vms.length > 0) {
    throw refuse(
      msg`VMs have disks there: ${
        listed(vms.map((vm) => o.inventory.vm(vm)?.name ?? vm).map(quoteIfNeeded))
      }`,
    );
  }
  const all = hostsOf(o);
  const mounts = mountPointProblem(path) === undefined ? await o.nfsMounts?.() : undefined;
  const owners = await mounts?.ownersOf(path, hosts.map(({ host }) => host)) ?? [];
  const mounted = hosts.filter(({ host, health }) => health !== "not_mounted" && !owners.includes(host));
  if (mounted.length > 0 && !inNetworkPool(path)) {
    const names = listed(mounted.map(({ host }) => all.names.get(host) ?? host).sort());
    throw refuse(msg`it is mounted on ${names}; unmount it there, and remove it from /etc/fstab`);
  }
  if (missing.length > 0 && !force) {
    const names = listed(missing.map(({ name }) => name).sort());
    throw refuse(msg`it is not known whether ${names} uses it; try again later, or force it`);
  }
  if (inNetworkPool(path)) return await o.networkPools?.forget(path, force, mode);
  const warning = o.removalWarning?.(path);
  if (mode.isDryRun) return warning;
  await mounts?.unmount(path, owners);
  await dropRecords(o, path);
  if (owners.length > 0 && missing.length === 0) await mounts?.removeMountPoint(path);
  return warning;
}

/** For a pool that no host has mounted. */
async function dropRecords(o: PoolChecking, path: string): Promise<void> {
  const all = hostsOf(o);
  const step = { step: "forget", path, check: crypto.randomUUID() } as const;
  const [problem] = (await o.probe(step)).problems;
  if (problem !== undefined) throw new VirtxError("storage", msg`Cannot forget pool ${path}: ${problem}`);
  // A host that misses this lists the pool as not mounted, until it is told again or virtxd restarts there.
  await all.ask([...all.names.keys()].filter((host) => host !== o.hostUuid), step);
}

/** Finds a file pool or a network pool. @throws VirtxError no_such_pool */
function find({ items, network, missing }: PoolListJson, uuid: string, verb: string) {
  const pool = [...items, ...network].find((pool) => pool.uuid === uuid);
  if (pool !== undefined) return { pool, missing };
  throw new VirtxError("no_such_pool", msg`Cannot ${safe(verb)} pool ${uuid}: no host has such a file pool`);
}

/** @param only the host that the pool is assigned to */
function hostsOf({ inventory, hostUuid, forwarder, probe }: PoolChecking, only?: string): CheckedHosts {
  const everyone = new Map([[hostUuid, hostUuid]]);
  for (const { uuid, def } of inventory.hosts()) everyone.set(uuid, def.name);
  const names = new Map([...everyone].filter(([host]) => host === (only ?? host)));
  const known = [...inventory.hosts()];
  const ask = async (hosts: readonly string[], step: PoolStep): Promise<StepAnswers> => {
    const answers = new Map<string, PoolFindings | string>();
    const wanted = new Set(hosts);
    const others = askHosts(known.filter(({ uuid }) => uuid !== hostUuid && wanted.has(uuid)), {
      forwarder,
      path: () => POOL_STEP_PATH,
      body: JSON.stringify(step),
      timeoutMs: STEP_MS,
      concurrency: CONCURRENCY,
      take: (answer, host) => {
        const { success, data } = PoolFindingsSchema.safeParse(answer);
        if (!success) throw new VirtxError("unreachable", msg`its answer is not that of a check`);
        answers.set(host, data);
      },
      signal: new AbortController().signal, // the hosts have to clean up also if the client goes away
    });
    const [missing, own] = await Promise.all([others, wanted.has(hostUuid) ? probe(step) : undefined]);
    if (own !== undefined) answers.set(hostUuid, own);
    for (const { host, reason } of missing) answers.set(host, reason);
    return answers;
  };
  return { names, ask };
}
