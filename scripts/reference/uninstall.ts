// SPDX-License-Identifier: GPL-2.0-or-later
import { DEPENDENCIES } from "../../lib/features/uninstall.ts";
import { type Dependency, type Destination, EARLIER_RELEASES } from "../../lib/setup/uninstall/dependency.ts";
import { page, table } from "./markdown.ts";

const KINDS: readonly Dependency["kind"][] = ["obstacle", "warning", "trace"];

export function uninstallPage(): string {
  return page("What uninstall checks", [
    "`virtxd uninstall` looks for all of this before a [return to plain libvirt](../plain-libvirt.md) or a " +
    "[downgrade](../upgrade.md#downgrade), and names what the host really has. An obstacle stops the " +
    "command, a warning does not, and a trace is removed by it. A downgrade includes the tables of all " +
    "versions that it passes.",
    "## Plain libvirt",
    tableFor("libvirt"),
    ...EARLIER_RELEASES.flatMap((release) => [`## To ${release}`, tableFor(release)]),
  ]);
}

function tableFor(destination: Destination): string {
  const rows = DEPENDENCIES.filter(({ matters }) => matters === destination)
    .toSorted((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind))
    .map((one) => [one.what, one.kind, ...one.kind === "trace" ? ["", ""] : [one.effect, one.todo ?? ""]]);
  return table(["What", "Kind", "Why it matters", "What to do"], rows);
}
