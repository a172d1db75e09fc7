// SPDX-License-Identifier: GPL-2.0-or-later
import { definitionFromFlags } from "../../cli/definition/flags.ts";
import { amount } from "../../cli/output/human.ts";
import { formatSize } from "../../cli/output/units.ts";
import { fileName } from "../../model/definition/new_paths.ts";
import { allDisks } from "../../model/vm.ts";
import { isOff, readSizedVm, updating } from "../actions/definitions.ts";
import type { VmRow } from "../live/messages.ts";
import { vmWords } from "../parts/command_line.tsx";
import { escaped, flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { SizeField } from "../widgets/units.tsx";

/** Opens the form that enlarges one of these disks. */
export async function growDisk(vm: VmRow, paths: readonly string[]): Promise<void> {
  const read = await readSizedVm(vm.uuid);
  const disks = allDisks(read.def).filter(({ path }) => paths.includes(path));
  if (disks.length === 0) throw new Error(`${vm.name} no longer has this disk.`);
  const only = disks.length === 1 ? disks[0] : undefined;
  const options = disks.map(({ path, size }) => [path, `${fileName(path)}, ${amount(size)}`] as const);
  const sizeOf = (path: string, def = read.def): number =>
    allDisks(def).find((one) => one.path === path)?.size ?? 0;
  showForm({
    title: `Grow ${only ? fileName(only.path) : "a disk"} of ${vm.name}`,
    action: "Grow disk",
    initial: { path: only?.path ?? "", size: "" },
    fields: ({ path }) => [
      !only && { key: "path", label: "Disk", options: [["", "Choose a disk"], ...options], isRequired: true },
      {
        key: "size",
        issue: "--disk",
        label: "New size",
        hint: path && `Now ${amount(sizeOf(path))}`,
        isRequired: true,
        widget: SizeField,
      },
    ],
    plan({ path, size }) {
      const disk = [`${escaped(path)},size=${escaped(size)}`];
      const def = definitionFromFlags({ disk }, read.def, read.def);
      const before = sizeOf(path);
      const after = sizeOf(path, def);
      if (after <= before) throw new Error(`The new size must be more than ${formatSize(before)}.`);
      return {
        call: updating(read, def),
        words: ["vm", "update", ...vmWords([vm]), ...flags({ disk })],
        effects: [
          `The disk grows by ${amount(after - before)}${isOff(vm.uuid) ? "" : " while the guest runs"}.`,
          "It cannot shrink again. Afterwards, extend the partition and file system in the guest;",
          "cloud images do that for / at their next boot.",
        ],
        done: `${fileName(path)} now has ${amount(after)}.`,
      };
    },
  });
}
