// SPDX-License-Identifier: GPL-2.0-or-later
import { DEPENDENCIES } from "../../lib/features/uninstall.ts";
import { PREVIOUS_VERSION } from "../../lib/model/cluster/previous_release.ts";
import type { Dependency, Destination } from "../../lib/setup/uninstall/dependency.ts";
import { page, table } from "./markdown.ts";

const KINDS: readonly Dependency["kind"][] = ["obstacle", "warning", "trace"];

export function uninstallPage(): string {
  return page("What uninstall checks", [
    "`virtxd uninstall` looks for all of this before a [return to plain libvirt](../plain-libvirt.md) or a " +
    "[downgrade](../upgrade.md#downgrade), and names what the host really has. An obstacle stops the " +
    "command, a warning does not, and a trace is removed by it.",
    "## Plain libvirt",
    tableFor("libvirt"),
    `## To ${PREVIOUS_VERSION}`,
    tableFor(PREVIOUS_VERSION),
  ]);
}

function tableFor(destination: Destination): string {
  const rows = DEPENDENCIES.filter(({ matters }) => matters === destination)
    .toSorted((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind))
    .map((one) => [one.what, one.kind, ...one.kind === "trace" ? ["", ""] : [one.effect, one.todo ?? ""]]);
  if (rows.length === 0) return "Nothing is in the way.";
  return table(["What", "Kind", "Why it matters", "What to do"], rows);
}
