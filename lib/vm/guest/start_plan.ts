// SPDX-License-Identifier: GPL-2.0-or-later
/** The planner of a start; see ../lifecycle/plan.ts. */
import { bootingOnce } from "../../domain_xml/boot_order.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { Equipment } from "../../host/equipment.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { Runstate } from "../../model/enums.ts";
import { type ErrorCode, type FieldIssue, fieldIssue, VirtxError } from "../../model/error.ts";
import { joinedMessages, mention, msg, safe } from "../../model/message.ts";
import type { VmBootOptions } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { Start } from "../attach/attachments.ts";
import type { DefinitionObstacle } from "../changes/obstacles.ts";
import type { StartCheck } from "../changes/start_check.ts";
import { userDataToBoot } from "../changes/user_data.ts";
import type { VmHooks } from "../interfaces/hooks.ts";
import { collectInto, type Plan, refusedPlan, warningsAbout } from "../lifecycle/plan.ts";
import type { LocalVms } from "../local/local_vms.ts";
import { adaptingAll, avoidDefects, equip, equipConsoles } from "./equipping.ts";
import { seedOf, type SeedRequest } from "./seed.ts";

/** Dependencies of {@link planStart}. */
export interface StartPlanOptions {
  readonly hypervisor: Hypervisor;
  readonly equipment: Equipment;
  readonly storage: Pick<Storage, "tpm">;
  readonly vms: LocalVms;
  readonly hooks: VmHooks;
  readonly startCheck: StartCheck;
  /** See Snapshots.continuing. */
  readonly continuing: (domain: DefinedDomain, options: VmBootOptions, how: Start) => Promise<Resumption>;
}

/** The call to libvirt that starts a guest. */
export type Launch = () => Promise<void>;

/** A start from the memory of a snapshot. */
export interface Resumption {
  /** The XML of the guest. */
  readonly xml: string;
  readonly launch: Launch;
}

/** What the VM's attachments need to start its guest. A dry run also makes their checks. */
export interface StartSteps {
  readonly seed: SeedRequest;
  readonly launch: Launch;
}

/**
 * Plans a start. Needs the VM's lock. A real run first ends a crashed guest, which still has its devices.
 * @throws VirtxError why the options cannot be used
 */
export async function planStart(
  o: StartPlanOptions,
  domain: DefinedDomain,
  options: VmBootOptions,
  how: Start,
): Promise<Plan<StartSteps>> {
  const { hypervisor, vms } = o;
  const { uuid } = domain;
  const what = vms.what(uuid, "start");
  const warnings: FieldIssue[] = [];

  const resumption = await resumptionOf(o, domain, options, how);
  const once = await bootDeviceOf(o, domain, options);
  if (!how.isDryRun) await vms.endCrashed(domain);
  const obstacles = await hostObstacles(o, domain, resumption?.xml ?? domain.xml, how);
  if (obstacles.length > 0) return refusedPlan(what, obstacles, warnings);

  const { adapt, vendorData } = await equip(o, domain, what);
  const userData = await userDataToBoot(
    o.storage.tpm,
    domain,
    options,
    collectInto(warnings, "vmdef.user_data"),
  );
  const seed = { cloud_init: options.cloud_init, userData, vendorData };
  // A real run builds the seed later, when the VM's networks have given it its addresses.
  if (how.isDryRun && options.cloud_init.length > 0) {
    const assigned = await o.hooks.networks?.assignments(uuid);
    warnings.push(
      ...warningsAbout("cloud_init", (await seedOf(domain, { ...seed, assigned }))?.warnings ?? []),
    );
  }
  const isResumed = how.arrive !== undefined || resumption !== undefined;
  const safely = isResumed
    ? undefined
    : await avoidDefects(hypervisor, domain, collectInto(warnings, "vmdef.disks"));
  const adapted = adaptingAll(once, adapt, safely, await equipConsoles(hypervisor, uuid));
  const launch = how.arrive ?? resumption?.launch ?? (() => hypervisor.start(uuid, adapted));
  return { what, steps: { seed, launch }, obstacles: [], warnings, effects: [] };
}

/** Why this host cannot run the guest. One message has all reasons, since autostart and HA log no more. */
async function hostObstacles(
  o: StartPlanOptions,
  domain: DefinedDomain,
  xml: string,
  { isAhead }: Start,
): Promise<readonly DefinitionObstacle[]> {
  const { hypervisor, startCheck } = o;
  const { uuid, runstate } = domain;
  const hasGuest = !OFF.includes(runstate);
  const combined = (code: ErrorCode, issues: readonly FieldIssue[]): readonly DefinitionObstacle[] =>
    issues.slice(0, 1).map(({ field }) => ({
      code,
      ...fieldIssue(field, joinedMessages(issues)),
    }));

  if (startCheck.isHostShuttingDown) {
    return combined("host_refused", [fieldIssue("host", msg`its host is shutting down`)]);
  }
  if (isAhead) {
    if (!await hypervisor.isPersistent(uuid)) {
      return combined("conflict", [fieldIssue("vm", msg`it has no definition, so it ends with its guest`)]);
    }
    const guest = hasGuest ? showDomain(uuid, await hypervisor.liveXml(uuid)).def : undefined;
    const likely = [
      ...hasGuest ? await startCheck.hardware(xml) : [],
      ...await startCheck.likelyFailures(showDomain(uuid, xml).def, guest),
    ];
    if (likely.length > 0) return combined("conflict", likely);
  }
  const unmet = await startCheck.unmetNeeds(uuid, domain.xml, hasGuest);
  if (unmet.length > 0) return combined("conflict", unmet);
  if (runstate !== Runstate.poweroff) return [];
  const certain = await startCheck.certainFailures(uuid, xml);
  // A managed save image continues with its own XML.
  if (certain.length === 0 || (await hypervisor.kept(uuid)).managedSave) return [];
  return combined("refused", certain); // the code with which libvirt would fail
}

/** What starts the guest from the memory of a snapshot, if that is asked for. */
async function resumptionOf(
  { vms, continuing }: StartPlanOptions,
  domain: DefinedDomain,
  options: VmBootOptions,
  how: Start,
): Promise<Resumption | undefined> {
  const { snapshot, once } = options;
  if (snapshot === undefined) return undefined;
  return await onStorage(
    msg`Cannot ${vms.what(domain.uuid, "resume")} from "${mention.value(snapshot)}"`,
    () => {
      if (once !== undefined) throw new VirtxError("invalid", msg`it would not boot from ${safe(once)}`);
      return continuing(domain, options, how);
    },
  );
}

/** What boots the guest from another device, if that is asked for. */
async function bootDeviceOf(
  { hypervisor, vms }: StartPlanOptions,
  { uuid, xml }: DefinedDomain,
  { once }: VmBootOptions,
): Promise<((definition: string) => string) | undefined> {
  if (once === undefined) return undefined;
  try {
    // The next start would resume that memory, with disks that have changed.
    if ((await hypervisor.kept(uuid)).managedSave) {
      throw new VirtxError("conflict", msg`it has a managed save image; start it and shut it down first`);
    }
    bootingOnce(xml, once);
  } catch (error) {
    throw VirtxError.wrap(error, msg`Cannot ${vms.what(uuid, "start")} from ${safe(once)}`);
  }
  return (definition) => bootingOnce(definition, once);
}
