// SPDX-License-Identifier: GPL-2.0-or-later
import { OFF } from "../../../model/cluster/desired_state.ts";
import { guardedEdit, type Mode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import { DEFAULT_OWNER_POLICY, type HaPolicyChange, type OwnerPolicy } from "../../../model/cluster/ha.ts";
import { firstRecord } from "../../../model/cluster/ha_record.ts";
import { joined, type MessageLike, msg } from "../../../model/message.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import type { StoredHaRecord } from "../../../registry/ha_records.ts";
import { planLeases } from "../../../vm/leases/lease_plan.ts";
import { HA_POLICIES, toPolicyJson } from "../schema/ha.ts";
import { unfitness } from "./observe/fitness.ts";
import { type HaParts, hostName, vmName, whyNoHa } from "./observe/parts.ts";

/** Obstacles to a migration that a restart does not have: it needs no way between the two hosts. */
const ONLY_FOR_MIGRATIONS: readonly string[] = ["libvirt", "disk_host"];

/** See HaUseCases.enable. */
export async function enable(
  parts: HaParts,
  vm: string,
  change: HaPolicyChange,
  mode: Mode = {},
): Promise<string | undefined> {
  const { self, records, restarts, storage: { leases }, monitor, log } = parts;
  const verb = msg`enable high availability for VM "${vmName(parts, vm)}"`;
  await restarts.requireOwn(vm, verb.text, mode);
  const { xml, runstate } = await monitor.refresh(vm) ?? {};
  if (xml === undefined || runstate === undefined) {
    throw new VirtxError(
      "vm_busy",
      msg`Cannot ${verb}: libvirt does not report its definition now; try again`,
    );
  }
  const isOff = OFF.includes(runstate);
  const given = Object.fromEntries(Object.entries(change).filter(([, value]) => value !== undefined));
  const policyAfter = (record: StoredHaRecord | undefined): OwnerPolicy => ({
    ...record === undefined || record.isDisabled ? DEFAULT_OWNER_POLICY : record.policy,
    ...given,
  });
  const seen = await records.read(vm);
  const policy = policyAfter(seen?.value);
  const guard = policyGuard(mode, seen);
  guard(seen?.value, policy);
  const reasons = await onStorage(
    msg`Cannot ${verb}`,
    () => objections(parts, { uuid: vm, xml }, policy),
  );
  if (reasons.length > 0) {
    throw new VirtxError("ha_unfit", msg`Cannot ${verb}: ${joined(reasons, "; ")}`);
  }
  // The lease comes before the record, which lets other hosts count on it.
  const lacksLease = !isOff && await restarts.guardOf(vm) !== "lease";
  const whyUnleased = lacksLease
    ? await restarts.addLeases(vm, "enable high availability for", mode)
    : undefined;
  const warning = [
    whyUnleased && `it waits for a restart of the VM, because ${whyUnleased.text}`,
    isOff && "it stays off until it is started",
    policy.acceptsNoWatchdog && "without a watchdog it can run twice if sanlock is killed",
  ].filter(Boolean).join("; ") || undefined;
  if (mode.isDryRun) return warning;
  // sanlock tells nothing right after a join. With 0 the guest is adopted at the next look.
  const hostGeneration = (await leases.knownHosts()).find(({ uuid }) => uuid === self)?.generation ?? 0;
  await records.put(vm, (record) => {
    const policy = policyAfter(record);
    guard(record, policy);
    if (record !== undefined && !record.isDisabled) {
      // A guest that has ignored the request to stop is wanted again.
      const desired = isOff ? record.desired : "running";
      return { ...record, policy, desired, unfit: undefined, crashes: 0, lostHosts: [] };
    }
    const first = firstRecord({ host: self, hostGeneration }, isOff ? "stopped" : "running", policy);
    const formerHosts = record?.formerHosts.filter((host) => host !== self) ?? [];
    const phase = isOff ? "released" : whyUnleased === undefined ? "running" : "unguarded";
    return { ...first, policy, formerHosts, phase };
  });
  log.info("VM has high availability", { vm, policy: JSON.stringify(policy) });
  return warning;
}

/** See HaUseCases.disable. */
export async function disable({ records, log }: HaParts, vm: string, mode: Mode): Promise<void> {
  const seen = await records.read(vm);
  const guard = policyGuard(mode, seen);
  if (mode.isDryRun) return guard(seen?.value, undefined);
  const had = await records.isProtected(vm);
  await records.put(vm, (record) => {
    guard(record, undefined);
    return record && { ...record, isDisabled: true };
  });
  if (had) log.info("VM has no high availability any more", { vm });
}

/** Applies the request's guard to the policy alone, since the rest of the record changes by itself. */
function policyGuard(
  mode: Mode,
  seen: { readonly flaw?: unknown } | undefined,
): (record: StoredHaRecord | undefined, next: OwnerPolicy | undefined) => void {
  // The API shows a rejected record with the default policy, so that is what the client has read.
  const unreadable = seen?.flaw === undefined ? undefined : DEFAULT_OWNER_POLICY;
  return (record, next) => {
    const current = record?.isDisabled ? undefined : record?.policy ?? unreadable;
    guardedEdit(mode, HA_POLICIES.name, current && toPolicyJson(current), () => next && toPolicyJson(next));
  };
}

/**
 * All reasons why the VM could not be restarted safely.
 * @param isForeseen whether the VM may not exist yet, so that neither libvirt nor other hosts can be asked
 */
export async function objections(
  parts: HaParts,
  domain: { readonly uuid: string; readonly xml: string },
  policy: OwnerPolicy,
  isForeseen: boolean = false,
): Promise<readonly MessageLike[]> {
  const { self, storage, hypervisor } = parts;
  const { uuid, xml } = domain;
  const objection = await storage.leases.objection();
  if (objection !== undefined) return [`host ${hostName(parts, self)} cannot use leases: ${objection}`];
  const reasons = await unfitness(parts, domain, policy);
  if (reasons.length === 0 && policy.class === "anywhere") {
    if (!isForeseen) reasons.push(...await withoutTarget(parts, domain));
    else if ([...parts.inventory.hosts()].length < 2) reasons.push(noTarget("there is none"));
  }
  if (planLeases(uuid, xml, storage).keys.length === 0) {
    reasons.push(msg`it gets no lease, because none of its disks is on shared storage`);
  }
  if (!isForeseen && (await hypervisor.kept(uuid)).autostart) {
    reasons.push(msg`libvirt would start it with its host, too (virsh autostart --disable ${uuid})`);
  }
  return reasons;
}

/** Why no other host can take the VM, in one text. None if one can. */
async function withoutTarget(
  parts: HaParts,
  { uuid, xml }: { readonly uuid: string; readonly xml: string },
): Promise<readonly string[]> {
  const refusals = (await parts.restarts.targets(uuid, xml)).map(({ host, name, obstacles }) => {
    const hard = obstacles.filter(({ code, soft }) => !soft && !ONLY_FOR_MIGRATIONS.includes(code));
    return [whyNoHa(parts, host) ?? [], hard.map(({ message }) => message)].flat().map((why) =>
      `${name}: ${why}`
    );
  });
  if (refusals.some((reasons) => reasons.length === 0)) return [];
  return [noTarget(refusals.flat().join(", ") || "there is none")];
}

function noTarget(why: string): string {
  return `no other host can take it (${why}); --class home restarts it on its own host only`;
}
