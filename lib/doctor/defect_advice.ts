// SPDX-License-Identifier: GPL-2.0-or-later
/** Known defects are only advice, because a version number cannot prove that a host has one. */
import { type DefectId, defectsOf, type Engine, ENGINE_DEFECTS } from "../model/engine_defects.ts";
import { dotted } from "../model/version_number.ts";
import type { Problem } from "../setup/problems.ts";
import type { EngineVersion } from "./engine_versions.ts";

const NAMES_SHOWN = 10;

/** An engine on this host, with the defects of upstream's release of its version. */
export interface EngineReport {
  readonly engine: Engine;
  readonly version: string;
  /** Only for a QEMU that is not the installed one: the VMs that still run it. */
  readonly vms?: readonly string[];
  readonly defects: readonly DefectId[];
  /** The defects for which a test, not the version, has decided whether they are in `defects`. */
  readonly tested?: readonly DefectId[];
}

export function engineReport({ engine, version, vms, losesWrites }: EngineVersion): EngineReport {
  const report = { engine, version: dotted(version), ...vms && { vms }, defects: defectsOf(engine, version) };
  if (losesWrites === undefined) return report;
  const tested = ["qemu_mirror_start"] as const;
  const others = report.defects.filter((id) => id !== "qemu_mirror_start");
  return { ...report, defects: losesWrites ? [...tested, ...others] : others, tested };
}

/** What the administrator should do about these engines. Defects that virtxd avoids need nothing. */
export function defectAdvice(reports: readonly EngineReport[]): readonly Problem[] {
  const installed = reports.filter(({ vms }) => vms === undefined).flatMap(({ defects }) => defects);
  return reports.flatMap((report) =>
    report.defects.flatMap((id) => {
      const { summary, remedy } = ENGINE_DEFECTS[id];
      if (remedy === undefined || (report.vms && installed.includes(id))) return [];
      const restart = "The installed QEMU has the fix: migrate these VMs, or stop and start them. ";
      const certainty = report.tested?.includes(id) ? "as a test has shown" : "unless the fix was backported";
      return [{
        what: `${summary} (${id}). ${subjectOf(report)} has this defect, ${certainty}`,
        todo: `${report.vms ? restart : ""}${remedy.replaceAll("`", "")}`,
      }];
    })
  );
}

/** Lines that name the defects for which there is no advice. */
export function otherDefectLines(reports: readonly EngineReport[]): readonly string[] {
  return reports.flatMap((report) => {
    const ids = report.defects.filter((id) => ENGINE_DEFECTS[id].remedy === undefined);
    return ids.length === 0 ? [] : [`${subjectOf(report)}: ${ids.join(", ")}`];
  });
}

function subjectOf({ engine, version, vms }: EngineReport): string {
  if (vms === undefined) return `${engine} ${version}`;
  const names = vms.slice(0, NAMES_SHOWN).map((name) => JSON.stringify(name)).join(", ");
  const more = vms.length > NAMES_SHOWN ? ` and ${vms.length - NAMES_SHOWN} more` : "";
  return `${engine} ${version} (still running ${names}${more})`;
}
