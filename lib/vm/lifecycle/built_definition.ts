// SPDX-License-Identifier: GPL-2.0-or-later
/** The definition of a new VM whose domain XML virtxd builds. defined_sources.ts has those that bring one. */
import { withOfferedChipset } from "../../domain_xml/copies/substitutes.ts";
import { forArchitecture } from "../../model/definition/for_architecture.ts";
import { withoutHiddenUserData } from "../../model/definition/user_data.ts";
import type { Mode } from "../../model/dry_run.ts";
import type { FieldIssue } from "../../model/error.ts";
import { safe } from "../../model/message.ts";
import { withBackupPool } from "../../model/storage/backup_pool.ts";
import type { DefinitionPermissions, VmCreateOptions } from "../../model/vm.ts";
import { type DiskIdentityOptions, identifyDisks } from "../changes/disk_identities.ts";
import { planUserData } from "../changes/user_data.ts";
import {
  type CreateSource,
  type CreateSourceOptions,
  type NewDefinition,
  takesSubstitutes,
} from "./create_sources.ts";
import { collectInto, warningsAbout } from "./plan.ts";

/** Completes the definition of a request for this host. */
export async function builtDefinition(
  o: CreateSourceOptions & DiskIdentityOptions,
  uuid: string,
  request: VmCreateOptions & DefinitionPermissions,
  source: CreateSource,
  { isDryRun }: Mode,
): Promise<NewDefinition> {
  const warnings: FieldIssue[] = [];
  // A replica brings its user-data in its XML.
  const given = request.arrivesFrom ? withoutHiddenUserData(request.vmdef) : request.vmdef;
  // A schedule that a copy inherits keeps its pool. A replica has no other.
  const original = request.arrivesFrom ? given : await source.original?.();
  const requested = await withBackupPool(given, original, o.storage.pools);
  const userData = await planUserData(o.storage.tpm, requested, source.userData, {
    isDryRun,
    control: collectInto(warnings, "vmdef.user_data"),
  });
  const identified = await identifyDisks(o, { vm: uuid, def: userData.def });
  warnings.push(...identified.warnings);
  const { arch } = o.monitor.context(identified.def.firmware);
  const adapted = forArchitecture(identified.def, arch);
  warnings.push(...adapted.warnings);
  const offer = takesSubstitutes(source, request) ? await o.hypervisor.offers.current() : undefined;
  const offered = withOfferedChipset(adapted.def, offer);
  warnings.push(...warningsAbout("vmdef.machine", offered.warnings.map(safe)));
  return {
    vmdef: await o.platform.resolve(offered.def, undefined, collectInto(warnings, "vmdef.cpudef.model")),
    edit: (xml) => userData.edit(xml),
    obstacles: identified.obstacles,
    warnings,
    check: { isConfirmed: !isDryRun },
    confirmedBases: [],
  };
}
