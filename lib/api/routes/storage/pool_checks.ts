// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../../http/respond.ts";
import { BACKUP_POOLS_CAPABILITY } from "../../../model/cluster/capabilities.ts";
import { inNetworkPool } from "../../../model/storage/disk_ref.ts";
import { guardedEdit, type Mode } from "../../../model/dry_run.ts";
import { fieldIssue, VirtxError } from "../../../model/error.ts";
import { type MessageLike, msg, safe } from "../../../model/message.ts";
import { SHARED_ROOT } from "../../../model/paths.ts";
import { poolId } from "../../../model/storage/pool.ts";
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
import type { PoolListJson } from "../../../wire/storage.ts";
import * as z from "../../../wire/zod.ts";
import { askHosts } from "../../pipeline/ask_hosts.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Exchange } from "../../pipeline/exchange.ts";
import { addObjectChange } from "../../pipeline/object_change.ts";
import { networkPoolAt, networkVerdicts, type SecretRouting } from "./network_pools.ts";
import { collect, type PoolLookup } from "./storage.ts";
import { forgetVolumePool } from "./volume_pools.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

/** A host answers after 20 s at the latest, also if the pool hangs. */
const STEP_MS = 30_000;
/** More than for lists, because each host may wait for the pool. */
const CONCURRENCY = 128;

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
  /** @throws VirtxError conflict: a host lacks the capability */
  readonly requireEverywhere: (capability: string, what: string) => void;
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
        "Each host must have mounted it at the same path. It is checked as by StorageCheck. Unless that fails " +
        "on a host, the pool gets its id, and no host uses another file system in its place. The request can be " +
        "repeated.",
      body: { schema: PoolAdditionSchema, example: { path: "/vms/ds/fast" } },
      target: ({ body }) => body.path,
      answers: {
        200: { description: "It is a pool. Some hosts may not be checked", schema: PoolCheckSchema },
      },
      failures: ["conflict", "storage"],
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
      { pool: { path, kind, backups_only: isBackupsOnly = false } } = find(list, uuid, "check");
    const hosts = { ...hostsOf(o), mayBeLocal: kind === "local" && path !== SHARED_ROOT };
    return respondJson(200, {
      uuid,
      path,
      hosts: inNetworkPool(path)
        ? networkVerdicts(o, list, path)
        : await check(o, path, isBackupsOnly, {}, hosts),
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
      "No VM may have a disk in it, and no host may have it mounted. Its mount point is an ordinary " +
      "directory from then on. No file of the pool is touched. An LVM pool must be empty, and becomes an " +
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
  path: string,
  isBackupsOnly: boolean,
  { isDryRun }: Mode = {},
  hosts: CheckedHosts = hostsOf(o),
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
  path: string,
  isBackupsOnly: boolean,
  mode: Mode,
): Promise<readonly HostVerdict[]> {
  const verdicts = await check(o, path, isBackupsOnly, mode);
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
  { path, backups_only: wanted }: z.DataOf<typeof PoolAdditionSchema>,
  mode: Mode = {},
): Promise<readonly HostVerdict[]> {
  const wasBackupsOnly = await onStorage(msg`Cannot add pool ${path}`, () => o.isBackupsOnly(path));
  const isBackupsOnly = wanted ?? wasBackupsOnly;
  const isChanged = isBackupsOnly !== wasBackupsOnly;
  if (isChanged && isBackupsOnly) await requireNoDisks(o, exchange, path);
  // What is remembered must be about the pool as it is: missed locks go only once it refuses disks anyway.
  const verdicts = await requireSound(o, path, isBackupsOnly, isChanged ? { isDryRun: true } : mode);
  if (mode.isDryRun) return verdicts;
  // The check has shown that all hosts have the same storage, so one can record it for all.
  const step = { step: "add", path, check: crypto.randomUUID(), backups_only: wanted } as const;
  const [problem] = (await o.probe(step)).problems;
  if (problem !== undefined) throw new VirtxError("storage", msg`Cannot add pool ${path}: ${problem}`);
  if (!isChanged) return verdicts;
  await check(o, path, isBackupsOnly);
  const hosts = hostsOf(o);
  await hosts.ask([...hosts.names.keys()], { ...step, step: "reload" });
  return verdicts;
}

/** @throws VirtxError conflict: a VM has a disk in the pool, or an older host could create one */
async function requireNoDisks(o: PoolChecking, exchange: Exchange, path: string): Promise<void> {
  o.requireEverywhere(BACKUP_POOLS_CAPABILITY, "add a pool for backups");
  const { vms = [] } = (await collect(o, exchange)).items.find((pool) => pool.path === path) ?? {};
  if (vms.length === 0) return;
  const names = listed(vms.map((vm) => o.inventory.vm(vm)?.name ?? vm).map(quoteIfNeeded));
  throw new VirtxError("conflict", msg`Cannot add pool ${path} for backups: VMs have disks there: ${names}`);
}

async function forget(
  o: PoolChecking,
  exchange: Exchange,
  uuid: string,
  force: boolean,
  mode: Mode = {},
): Promise<void> {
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
  const mounted = hosts.filter(({ health }) => health !== "not_mounted");
  if (mounted.length > 0 && !inNetworkPool(path)) {
    const names = listed(mounted.map(({ host }) => all.names.get(host) ?? host).sort());
    throw refuse(msg`it is mounted on ${names}; unmount it there, and remove it from /etc/fstab`);
  }
  if (missing.length > 0 && !force) {
    const names = listed(missing.map(({ name }) => name).sort());
    throw refuse(msg`it is not known whether ${names} uses it; try again later, or force it`);
  }
  if (inNetworkPool(path)) return await o.networkPools?.forget(path, force, mode);
  if (mode.isDryRun) return;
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

function hostsOf({ inventory, hostUuid, forwarder, probe }: PoolChecking): CheckedHosts {
  const names = new Map([[hostUuid, hostUuid]]);
  for (const { uuid, def } of inventory.hosts()) names.set(uuid, def.name);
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
