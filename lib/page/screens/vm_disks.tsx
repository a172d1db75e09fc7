// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { asTaken, fileName } from "../../model/definition/new_paths.ts";
import { definitionFromFlags } from "../../cli/definition/flags.ts";
import { pathInPool } from "../../cli/definition/moved_disk.ts";
import { DiskDevice, Runstate } from "../../model/enums.ts";
import { diskRef, inNetworkPool, needsLease, supports } from "../../model/storage/disk_ref.ts";
import { canGrow } from "../../model/storage/disk_sizes.ts";
import { allDisks, type Disk, ownsStorage } from "../../model/vm.ts";
import { isOff, readSizedVm, readVm, type TaggedVm, updating } from "../actions/definitions.ts";
import { movingDisk } from "../actions/disk_move.ts";
import { type Call, call } from "../live/calls.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { vmWords } from "../parts/command_line.tsx";
import { escaped, flags } from "../parts/flags.ts";
import { FormDialog, showForm } from "../parts/form_dialog.tsx";
import type { Offer } from "../parts/list.tsx";
import { type Choices, usePoolChoices, usePoolPaths } from "../parts/pool_choices.ts";
import { showDialog } from "../parts/overlays.tsx";
import { FileField } from "../parts/file_field.tsx";
import { growDisk } from "./grow_disk.tsx";
import { bootFromCd } from "../actions/cd_forms.ts";
import { useFateOfFiles } from "../live/trash_hours.ts";

interface Props {
  readonly vm: VmRow;
  readonly read: TaggedVm;
}

/** What can be done with the disks of a VM together. */
export function storageOffers({ vm, read }: Props): readonly Offer[] {
  const may = cluster.mayOperate(vm);
  const isRunning = vm.runstate === Runstate.running;
  const hasBlockDevice = allDisks(read.def).some(isBlockDevice);
  return [
    { label: "Attach", may, isMinor: true, run: () => attach(vm) },
    {
      label: "Reclaim space",
      may: may && (isRunning || isOff(vm.uuid)),
      isMinor: true,
      run: () => reclaim(vm),
    },
    { label: "Rescan", may: may && isRunning && hasBlockDevice, isMinor: true, run: () => rescan(vm) },
  ];
}

/** What can be done with a disk or CD, apart from editing it. */
export function diskOffers({ vm, read }: Props, disk: Disk): readonly Offer[] {
  const may = cluster.mayOperate(vm);
  if (disk.device === DiskDevice.cdrom) {
    // The API boots once from this one.
    const firstCd = allDisks(read.def).find(({ device, path }) => device === DiskDevice.cdrom && path !== "");
    return [{
      label: "Boot once",
      may: may && isOff(vm.uuid) && disk === firstCd,
      run: () => bootFromCd(vm),
    }];
  }
  return [
    { label: "Grow", may: may && canGrow(disk), run: () => growDisk(vm, [disk.path]) },
    {
      label: "Move",
      may: may && (!isBlockDevice(disk) || supports(disk.path, "copy")),
      run: () => move(vm, disk),
    },
  ];
}

function isBlockDevice({ path }: Disk): boolean {
  return needsLease(path) && !inNetworkPool(path);
}

/** The value of --disk for an existing disk. */
export function attachedDisk(path: string, o: { readonly?: boolean; managed?: boolean }): readonly string[] {
  return [`path=${escaped(path)}${o.readonly ? ",readonly=yes" : o.managed ? ",management=managed" : ""}`];
}

/** @param disk see {@link attachedDisk} */
export function attaching(read: TaggedVm, disk: readonly string[]): Call {
  return updating(read, definitionFromFlags({ disk }, read.def, read.def));
}

async function attach(vm: VmRow): Promise<void> {
  const read = await readVm(vm.uuid);
  showForm({
    title: `Attach a disk to ${vm.name}`,
    action: "Attach",
    initial: { disk: "", readonly: false as boolean, managed: false as boolean },
    fields: ({ readonly }) => [
      {
        key: "disk",
        label: "Path",
        isRequired: true,
        hint: "An existing file, volume or LUN",
        widget: (props) => <FileField {...props} kinds={["orphan", "unknown"]} host={vm.host} />,
      },
      { key: "readonly", label: "Read-only" },
      !readonly && { key: "managed", label: "Delete it with the VM" },
    ],
    plan({ disk: path, readonly, managed }) {
      if (allDisks(read.def).some((one) => one.path === path)) {
        throw new Error("This disk is already attached.");
      }
      const disk = attachedDisk(path, { readonly, managed });
      return {
        call: attaching(read, disk),
        words: ["vm", "update", ...vmWords([vm]), ...flags({ disk })],
        effects: ["The disk keeps its data.", !managed && "It is not deleted with the VM."],
        done: "The disk was attached.",
      };
    },
  });
}

async function move(vm: VmRow, { path }: Disk): Promise<void> {
  const read = await readSizedVm(vm.uuid), disk = allDisks(read.def).find((one) => one.path === path);
  if (disk === undefined) throw new Error(`${vm.name} no longer has ${path}.`);
  showDialog(() => <MoveForm vm={vm} read={read} disk={disk} />);
}

function MoveForm({ vm, read, disk }: Props & { readonly disk: Disk }): JSX.Element {
  const allPools = usePoolPaths(vm.host);
  const pathIn = (pool: string): string => pathInPool(read.def, disk, pool, allPools.map(asTaken));
  const pools = usePoolChoices(vm.host, "copy").filter(([pool]) => pathIn(pool) !== disk.path);
  const options: Choices = [["", pools.length > 0 ? "Choose a pool" : "No other pool"], ...pools];
  const isOwn = ownsStorage(disk) && !disk.readonly;
  const fate = useFateOfFiles(vm.host);
  const losesSnapshots = (pool: string): boolean =>
    pool !== "" && [disk.path, pathIn(pool)].some((path) => !diskRef(path).inFilePool);
  return (
    <FormDialog
      title={`Move ${fileName(disk.path)}`}
      action="Move disk"
      initial={{ pool: "", keep: !isOwn, drop: false }}
      fields={({ pool }) => [
        { key: "pool", label: "Pool", options, isRequired: true },
        isOwn && { key: "keep", label: "Keep the old file" },
        losesSnapshots(pool) && { key: "drop", label: "Delete snapshots that cannot move along" },
      ]}
      plan={({ pool, keep, drop }) => ({
        call: movingDisk(read, disk, { pool, pools: allPools, keep, drop }),
        words: [
          "vm",
          "move-disk",
          ...vmWords([vm]),
          disk.path,
          pool,
          ...flags({ keep, "drop-snapshots": drop }),
        ],
        effects: [
          `The disk is copied${isOff(vm.uuid) ? "" : " while the guest runs"}.`,
          keep
            ? "The old file stays."
            : supports(disk.path, "destroy")
            ? "The old volume is deleted permanently."
            : `Its old files ${fate}.`,
        ],
        done: `The disk was moved to ${pool}.`,
      })}
    />
  );
}

function reclaim(vm: VmRow): void {
  const { uuid } = vm, done = "Unused space was reclaimed.";
  showForm({
    title: `Reclaim unused space of ${vm.name}?`,
    action: "Reclaim space",
    plan: () =>
      isOff(uuid)
        ? {
          call: call("POST /vms/{uuid}/disks/sparsify", { uuid }),
          words: ["vm", "sparsify", ...vmWords([vm])],
          effects: ["Blocks of zeros in its thin disks are returned to the storage."],
          done,
        }
        : {
          call: call("POST /vms/{uuid}/guest/trim", { uuid }),
          words: ["vm", "guest", "trim", ...vmWords([vm])],
          effects: [
            "The guest agent trims its file systems. Disks with discard return that space to the storage.",
          ],
          done,
        },
  });
}

function rescan(vm: VmRow): void {
  showForm({
    title: `Rescan the disks of ${vm.name}?`,
    action: "Rescan",
    plan: () => ({
      call: call("POST /vms/{uuid}/runstate/rescan", { uuid: vm.uuid }),
      words: ["vm", "rescan", ...vmWords([vm])],
      effects: ["The guest sees the new size of LUNs that have grown."],
      done: "The disks were rescanned.",
    }),
  });
}
