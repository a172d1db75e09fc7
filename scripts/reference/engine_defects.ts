// SPDX-License-Identifier: GPL-2.0-or-later
import { affectedVersions, type DefectId, ENGINE_DEFECTS } from "../../lib/model/engine_defects.ts";
import { page, table } from "./markdown.ts";

export function engineDefectsPage(): string {
  const ids = Object.keys(ENGINE_DEFECTS) as DefectId[];
  const rows = ids.map((id) => {
    const { summary, remedy } = ENGINE_DEFECTS[id];
    return [`[${summary}](#${id})`, affectedVersions(id), remedy === undefined ? "no" : "**yes**"];
  });
  return page("Engine defects", [
    "These bugs of QEMU, libvirt and GnuTLS affect what virtxd does. `virtxd doctor` names those of a host, " +
    "as advice that does not change its exit code.",
    "The versions are upstream's. Distributions backport fixes, and sometimes defects, without changing the " +
    "version, so look for the references in your package's changelog. A guest keeps the QEMU that it " +
    "started with: after an upgrade, migrate it, or stop it and start it.",
    "If a guest is only safe after a restart, `doctor` and the problem `vm_exposed` name it, with " +
    "the remedy. A job that can hang or crash such a guest has a warning.",
    table(["Defect", "Versions", "Needs action"], rows),
    ...ids.flatMap(section),
  ]);
}

function section(id: DefectId): readonly string[] {
  const { summary, versionNote, consequence, handling, remedy, references } = ENGINE_DEFECTS[id];
  const facts = [
    `**Versions:** ${affectedVersions(id)}. ${versionNote ?? ""}`.trimEnd(),
    `**What virtxd does:** ${handling}`,
    ...remedy === undefined ? [] : [`**What to do:** ${remedy}`],
    ...references.length === 0 ? [] : [`**Upstream:** ${references.join("; ")}.`],
  ];
  return [`## ${id}`, `${summary}. ${consequence}`, facts.map((fact) => `- ${fact}`).join("\n")];
}
