// SPDX-License-Identifier: GPL-2.0-or-later
/** Resolves the parts of disk flags that only have a meaning for an existing VM. */
import { disksCalled } from "../../model/definition/disk_names.ts";
import { fileName } from "../../model/definition/new_paths.ts";
import { shellWord } from "../../model/operand.ts";
import type { Issues } from "../../model/rules.ts";
import type { Disk } from "../../model/vm.ts";
import { parseSize } from "../output/units.ts";
import { diskPairs, PAIR_SEPARATOR } from "./flag_values.ts";

/** The path of the one disk that has this name. Any other name is returned, for the caller to refuse. */
export function pathOfDisk(name: string, disks: readonly Disk[]): string {
  const [disk, other] = disksCalled(name, disks);
  // Two CD drives can have the same medium.
  const isUnique = other === undefined && disks.filter(({ path }) => path === disk?.path).length === 1;
  return isUnique && disk?.path ? disk.path : name;
}

/** The disk that the keys of a --disk mean. The first one that is given decides. */
export function diskWith(
  keys: Partial<Record<"path" | "id" | "label", unknown>>,
  disks: readonly Disk[],
): Disk | undefined {
  const key = (["path", "id", "label"] as const).find((key) => keys[key]);
  return key && disks.find((disk) => disk[key] === keys[key]);
}

/** Reads a --disk that can begin with any name of one of the disks, and can add to its size. */
export function existingDiskPairs(disks: readonly Disk[]): typeof diskPairs {
  return (issues, flag, text) => {
    const [first = ""] = text.split(PAIR_SEPARATOR);
    const isName = !first.includes("=") && "problem" in parseSize(first);
    const path = isName ? pathOfDisk(first, disks) : first;
    const files = disks.map((disk) => disk.label ?? fileName(disk.path)).filter(Boolean);
    const meant = files.find((name) => name.startsWith(first)) ?? files[0];
    if (meant && isName && path === first && /^[a-z][\w.-]*$/i.test(first)) {
      const example = shellWord(meant + text.slice(first.length));
      issues.add(
        flag,
        `names ${JSON.stringify(first)}, which is no disk of the VM; write it like ${example}`,
      );
      return { path: pathOfDisk(meant, disks) };
    }
    const start = path === first ? first : `path=${path.replaceAll(",", ",,")}`;
    return withAbsoluteSize(diskPairs(issues, flag, start + text.slice(first.length)), disks, issues, flag);
  };
}

function withAbsoluteSize(
  table: Readonly<Record<string, unknown>>,
  disks: readonly Disk[],
  issues: Issues,
  flag: string,
): Readonly<Record<string, unknown>> {
  const { size } = table;
  if (typeof size !== "string" || !size.startsWith("+")) return table;
  const more = parseSize(size.slice(1));
  if ("problem" in more) return { ...table, size: size.slice(1) };
  const disk = diskWith({ ...table, label: table.name ?? table.label }, disks);
  if (disk === undefined) issues.add(flag, `must name the disk that grows, as in disk0.qcow2,size=${size}`);
  else if (disk.size === 0) issues.add(flag, `needs the new size in full: that of ${disk.path} is unknown`);
  return { ...table, size: `${(disk?.size ?? 0) + more.mib}MiB` };
}
