// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount } from "../../cli/output/human.ts";
import type { GuestFileSystem, GuestInfo } from "../../model/api.gen.ts";
import { fileName } from "../../model/definition/new_paths.ts";
import { fullestFirst, percentUsed } from "../../model/guest.ts";
import { canGrow } from "../../model/storage/disk_sizes.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import type { Answer } from "../live/answers.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Advice } from "../parts/advice.tsx";
import { Meter } from "../parts/basics.tsx";
import { List } from "../parts/list.tsx";
import { growDisk } from "./grow_disk.tsx";

/** The file systems of a running guest, the fullest first. */
export function FileSystems(
  { vm, def, guest: { value, error } }: {
    readonly vm: VmRow;
    readonly def: Vmdef;
    readonly guest: Answer<GuestInfo>;
  },
): JSX.Element {
  const growable = allDisks(def).filter(canGrow).map(({ path }) => path);
  // If the agent cannot tell the disk, the user chooses it.
  const candidates = ({ disks = [] }: GuestFileSystem): readonly string[] =>
    growable.filter((path) => disks.length === 0 || disks.includes(path));
  const why = error ?? value?.noagent;
  return (
    <List
      title="File systems"
      rows={error ? [] : value && fullestFirst(value.filesystems)}
      name={({ mountpoint }) => mountpoint}
      empty={why
        ? (
          <span>
            <Advice text={`Unknown: ${why}`} />
          </span>
        )
        : "The guest agent reports none."}
      columns={[
        ["Mount point", ({ mountpoint, type }) => (
          <>
            {mountpoint}
            <span class="hint">{type}</span>
          </>
        )],
        [
          "Used",
          (one) => <Meter share={one.used / one.total}>{percentUsed(one)} % of {amount(one.total)}</Meter>,
        ],
        ["Free", ({ total, used }) => amount(total - used)],
        ["Disk", ({ disks = [] }) => disks.map(fileName).join(", ") || "Unknown"],
      ]}
      rowActions={(one) => [{
        label: "Grow disk",
        may: cluster.mayOperate(vm) && candidates(one).length > 0,
        run: () => growDisk(vm, candidates(one)),
      }]}
    />
  );
}
