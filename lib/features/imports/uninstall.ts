// SPDX-License-Identifier: GPL-2.0-or-later
import { type Dependency, type Finder, namesOf } from "../../setup/uninstall/dependency.ts";

const unfinishedImports: Finder = async (host) =>
  namesOf(
    await host.get("GET /imports"),
    (record) => record.host === host.self.uuid && record.step !== "imported" && record.step !== "reverted",
  );

export const IMPORTS_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "obstacle",
    what: "Unfinished imports",
    effect: "Their originals stay off.",
    todo: "Run the plan again, or revert it.",
    find: unfinishedImports,
  },
];
