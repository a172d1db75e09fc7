// SPDX-License-Identifier: GPL-2.0-or-later
/** The forms for a VM's CD drives. */
import { definitionFromFlags } from "../../cli/definition/flags.ts";
import { fileName } from "../../model/definition/new_paths.ts";
import { DiskDevice, Runstate } from "../../model/enums.ts";
import { allDisks, type Disk, type Vmdef } from "../../model/vm.ts";
import { call } from "../live/calls.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { vmWords } from "../parts/command_line.tsx";
import { flags } from "../parts/flags.ts";
import { type Plan, showForm } from "../parts/form_dialog.tsx";
import { IsoField } from "../parts/iso_field.tsx";
import { readVm, type TaggedVm, updateBody } from "./definitions.ts";

const FORCE_FIELD = { key: "force", label: "Even if the guest has locked the CD drive" } as const;

export function cdDrives(def: Vmdef): readonly Disk[] {
  return allDisks(def).filter(({ device }) => device === DiskDevice.cdrom);
}

/** @param position among the VM's drives. Without it, a drive is added */
export async function changeCd(vm: VmRow, position?: number): Promise<void> {
  const read = await readVm(vm.uuid);
  const drives = cdDrives(read.def);
  const at = position ?? drives.length;
  const drive = drives[at];
  showForm({
    title: drive ? `Change CD ${at + 1} of ${vm.name}` : `Add a CD drive to ${vm.name}`,
    action: drive ? "Insert" : "Add drive",
    initial: { cdrom: "", force: false as boolean },
    fields: () => [
      { key: "cdrom", label: "ISO file", isRequired: drive !== undefined, widget: IsoField },
      !!drive?.path && isRunning(vm) && FORCE_FIELD,
    ],
    plan: ({ cdrom, force }) => planFor(vm, read, { at, medium: cdrom, force }),
  });
}

export async function ejectCd(vm: VmRow, at: number): Promise<void> {
  const read = await readVm(vm.uuid);
  if (!cdDrives(read.def)[at]?.path) throw new Error("That CD has already been ejected.");
  showForm({
    title: `Eject CD ${at + 1} of ${vm.name}?`,
    action: "Eject",
    initial: { force: false as boolean },
    fields: () => [isRunning(vm) && FORCE_FIELD],
    plan: ({ force }) => planFor(vm, read, { at, medium: "", force }),
  });
}

function isRunning({ uuid }: VmRow): boolean {
  return cluster.vms.get(uuid)?.runstate === Runstate.running;
}

function planFor(
  vm: VmRow,
  read: TaggedVm,
  { at, medium, force }: { readonly at: number; readonly medium: string; readonly force: boolean },
): Plan {
  const cdrom = [`cdrom${at}=${medium || "none"}`];
  const def = definitionFromFlags({ cdrom }, read.def, read.def);
  const before = cdDrives(read.def)[at]?.path;
  const after = cdDrives(def)[at]?.path;
  if (before === after) throw new Error("That CD is already in this drive. To reload it, eject it first.");
  const body = { ...updateBody(read, def, false, false), ...force && { forceeject: true } };
  const isNewDrive = before === undefined;
  return {
    call: call("PUT /vms/{uuid}", { uuid: vm.uuid, body }, read.tag ?? undefined),
    words: ["vm", "update", ...vmWords([vm]), ...flags({ cdrom, "force-eject": force })],
    effects: [
      before && `${fileName(before)} is ejected.`,
      after && `${fileName(after)} is inserted.`,
      (isNewDrive || !isRunning(vm)) && "The guest sees the change at its next start.",
    ],
    done: isNewDrive ? "The drive was added." : `The CD was ${after ? "inserted" : "ejected"}.`,
  };
}

export function bootFromCd(vm: VmRow): void {
  showForm({
    title: `Boot ${vm.name} from its CD?`,
    action: "Boot",
    plan: () => ({
      call: call("POST /vms/{uuid}/runstate/boot", { uuid: vm.uuid, body: { once: "cdrom" } }),
      words: ["vm", "start", ...vmWords([vm]), "--boot", "cdrom"],
      effects: ["It boots from the CD this once, and powers off when it reboots."],
      done: `${vm.name} was started.`,
    }),
  });
}
