// SPDX-License-Identifier: GPL-2.0-or-later
/** The sources of VMs that come with their whole definition: a domain XML from a file, or from the trash. */
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { msg } from "../../model/message.ts";
import {
  allDisks,
  type Disk,
  namedDisks,
  ownsStorage,
  type Vmdef,
  type VmImportOptions,
} from "../../model/vm.ts";
import type { ChangePlan } from "../changes/change_plan.ts";
import type { ImportedDomain } from "../changes/imports.ts";
import type { DefinitionObstacle } from "../changes/obstacles.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import type { CreateRequest } from "./create_plan.ts";
import type { CreateSource, SourcePlan } from "./create_sources.ts";
import type { Undeletion } from "../changes/undeleted_vm.ts";

/** What planCreate takes. */
export interface DefinedVm {
  readonly request: CreateRequest;
  readonly source: CreateSource;
}

export function fileImport(
  { def, xml, secretXml, obstacles }: ImportedDomain,
  { duplicateName = false, arrivesFrom }: VmImportOptions,
): DefinedVm {
  const written = disksOf(xml) ?? [];
  // A VM from a remote is compared with what it had there, and keeps its variables.
  const isFromRemote = Boolean(arrivesFrom);
  return {
    request: { vmdef: def, host: "", duplicateName, arrivesFrom },
    source: {
      what: msg`import VM "${def.name}"`,
      hasExisted: true,
      takesSubstitutes: true,
      definition: {
        vmdef: def,
        obstacles,
        check: {
          mayBeBases: allDisks(def).map(({ path }) => path).filter((path) => !written.includes(path)),
        },
      },
      plan: () =>
        Promise.resolve({
          ...wholePlan(xml, secretXml, { arrivesFrom }),
          bringsTpm: true,
          keepsVariables: isFromRemote,
          hasOwnEffects: isFromRemote,
          mustReturn: arrivesFrom !== undefined,
        }),
    },
  };
}

export interface UndeletedVm extends DefinedVm {
  /** Its disks that return from the trash. */
  readonly returning: readonly string[];
  /** Filled by the planner: another VM has the path of a disk that this one owns. */
  readonly ownDisksInUse: readonly DefinitionObstacle[];
}

export function undeletedVm(
  xml: string,
  { secretXml = xml, free = [], giveState, isDryRun }: Undeletion,
): UndeletedVm {
  const { def } = parseDomainXml(xml);
  const returning = pathFields(def, ({ path }) => free.includes(path));
  const own = pathFields(def, ownsStorage);
  const ownDisksInUse: DefinitionObstacle[] = [];
  const excuses = (obstacle: DefinitionObstacle): boolean => {
    const isInUse = obstacle.code === "disk_in_use";
    if (isInUse && own.includes(obstacle.field)) ownDisksInUse.push(obstacle);
    return returning.includes(obstacle.field) && (isInUse || isDryRun === true);
  };
  const paths = allDisks(def).map(({ path }) => path);
  return {
    returning: paths.filter((path) => free.includes(path)),
    ownDisksInUse,
    request: { vmdef: def, host: "", duplicateName: true },
    source: {
      what: msg`define VM "${def.name}" again`,
      hasExisted: true,
      takesSubstitutes: true,
      // The VM had all its disks when it was deleted.
      definition: { vmdef: def, check: { mayBeBases: paths, isRestored: true }, excuses },
      plan: () =>
        Promise.resolve({
          ...wholePlan(xml, secretXml, giveState ? { complete: giveState } : {}),
          keepsVariables: true,
          hasOwnEffects: true,
          mustReturn: true,
        }),
    },
  };
}

/** Defines a domain XML whose disks and UEFI variables exist. */
function wholePlan(
  xml: string,
  secretXml: string,
  more: Pick<ChangePlan, "arrivesFrom" | "complete">,
): SourcePlan {
  const draft = { newXml: xml, secretXml: secretXml === xml ? undefined : secretXml, provision: [], ...more };
  return { warnings: [], xml, bringsDisks: true, bringsVariables: true, stage: () => Promise.resolve(draft) };
}

function pathFields(def: Vmdef, isMeant: (disk: Disk) => boolean): readonly string[] {
  return namedDisks(def).filter(([, disk]) => isMeant(disk)).map(([name]) => `${name}.path`);
}
