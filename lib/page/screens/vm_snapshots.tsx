// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount } from "../../cli/output/human.ts";
import { CONSISTENCY_WORDS } from "../../cli/views/consistency.ts";
import type { Snapshot } from "../../model/api.gen.ts";
import { ACTIONS, offerOf } from "../actions/actions.tsx";
import { clone } from "../actions/copy_forms.tsx";
import { isOff } from "../actions/definitions.ts";
import { reverting } from "../actions/reverts.ts";
import { call, readTagged } from "../live/calls.ts";
import { useListed } from "../live/listed.ts";
import { go } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Ago, Note } from "../parts/basics.tsx";
import { vmWords } from "../parts/command_line.tsx";
import { browseFiles, whyNoFiles } from "../parts/file_browser.tsx";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { List } from "../parts/list.tsx";
import { capitalised } from "../parts/states.tsx";
import { libvirtSnapshotAdvice } from "../../model/storage/libvirt_snapshots.ts";
import { ProtectionNote } from "../actions/protection_note.tsx";
import { PROTECTED } from "../parts/restore_point.ts";
import type { VmTabProps } from "../parts/feature.ts";

/** A snapshot in the tree. Without one, it is the VM's present state. */
interface Branch {
  readonly snapshot?: Snapshot;
  readonly parent: string;
  readonly depth: number;
}

/** The snapshots of a VM, as a tree. */
export function Snapshots({ vm, isProtected }: VmTabProps): JSX.Element {
  const { value, error } = useListed("GET /vms/{uuid}/snapshots", { uuid: vm.uuid });
  const may = cluster.mayOperate(vm);
  return (
    <List
      title="Snapshots"
      rows={value && branches(value.items)}
      error={error}
      name={({ snapshot }) => snapshot?.name ?? "Current state"}
      empty="No snapshots. Take one before a risky change."
      columns={[
        [
          "Name",
          ({ snapshot, parent, depth }) => (
            <div class={depth > 0 ? "branch" : ""} style={{ "--depth": `${depth}` }}>
              {snapshot?.name ?? <span class="badge info">Current state</span>}
              {parent && <span class="unseen">, after {parent}</span>}
              <span class="hint">{snapshot?.description}</span>
            </div>
          ),
        ],
        ["Taken", ({ snapshot }) => snapshot && <Ago time={snapshot.taken} />],
        ["Guest", ({ snapshot }) => snapshot && capitalised(CONSISTENCY_WORDS[snapshot.consistency])],
        ["On storage", ({ snapshot }) => snapshot && amount(snapshot.physical)],
      ]}
      actions={[
        { label: "Schedule", may: "admin", run: () => go(`/ui/backups/snapshot-jobs?vm=${vm.uuid}`) },
        ...value?.libvirt ? [] : [offerOf(ACTIONS.snapshot, vm)],
      ]}
      rowActions={({ snapshot }) =>
        snapshot
          ? [
            {
              label: "Revert",
              may: may && !isProtected,
              whyNot: may && isProtected && PROTECTED,
              run: () => revert(vm, snapshot),
            },
            { label: "Clone", may, run: () => clone(vm, snapshot.name) },
            {
              label: "Files",
              may: may && !whyNoFiles(),
              run: () =>
                browseFiles({ uuid: vm.uuid, vmName: vm.name, kind: "snapshot", name: snapshot.name }),
            },
            { label: "Edit", may, run: () => edit(vm, snapshot) },
            { label: "Delete", may, isDangerous: true, run: () => remove(vm, snapshot) },
          ]
          : []}
    >
      {isProtected && !!value?.items.length && <ProtectionNote vm={vm} prevents="a revert" />}
      {value?.libvirt && <Note tone="warn">{libvirtSnapshotAdvice(vm.uuid, value.libvirt)}.</Note>}
      {value?.unfinished && <Note tone="warn">Files of deleted snapshots are still to be merged.</Note>}
    </List>
  );
}

function branches(all: readonly Snapshot[], parent?: Snapshot, depth = 0): readonly Branch[] {
  const children = all.filter((one) => one.parent === (parent?.name ?? ""));
  return children.flatMap((snapshot) => {
    // A job's snapshots in a row would otherwise form a staircase.
    const isInRow = children.length === 1 && !parent?.current && !!snapshot.job && !!parent?.job;
    const own = isInRow ? depth - 1 : depth;
    return [
      { snapshot, parent: snapshot.parent, depth: own },
      ...branches(all, snapshot, own + 1),
      ...snapshot.current ? [{ parent: snapshot.name, depth: own + 1 }] : [],
    ];
  });
}

export function revert(vm: VmRow, { name, consistency, definition: hasDefinition = false }: Snapshot): void {
  const hasMemory = consistency === "memory";
  const hasGuest = !isOff(vm.uuid);
  showForm({
    title: `Revert ${vm.name} to ${name}?`,
    action: "Revert",
    isDangerous: true,
    initial: { start: hasGuest || hasMemory, memory: hasMemory, definition: hasDefinition },
    fields: ({ start }) => [
      hasDefinition && { key: "definition", label: "Also revert its hardware and TPM state" },
      (hasGuest || hasMemory) && { key: "start", label: "Start it afterwards" },
      start && hasMemory && { key: "memory", label: "Resume from the saved memory" },
    ],
    plan: ({ start, memory, definition }) => ({
      call: reverting(vm.uuid, { name, stop: hasGuest, start, memory, ...definition && { definition } }),
      words: [
        "snapshot",
        "revert",
        ...vmWords([vm]),
        name,
        ...flags({ definition, "no-start": !start, "no-memory": hasMemory && !memory }),
      ],
      effects: [
        hasGuest && `${vm.name} is forced off.`,
        "What it has written since its last snapshot is lost. All snapshots stay.",
        start && `It then ${memory ? "resumes from the saved memory" : "boots"}.`,
      ],
      done: `${vm.name} was reverted to ${name}.`,
    }),
  });
}

async function edit(vm: VmRow, listed: Snapshot): Promise<void> {
  const { value, etag } = await readTagged("GET /vms/{uuid}/snapshots", { uuid: vm.uuid });
  const { name, description } = value.items.find((one) => one.name === listed.name) ?? listed;
  showForm({
    title: `Edit snapshot ${name}`,
    action: "Save",
    initial: { name, description },
    fields: () => [
      { key: "name", label: "Name", isRequired: true },
      { key: "description", label: "Description" },
    ],
    plan: (body) => ({
      call: call("PUT /vms/{uuid}/snapshots", { uuid: vm.uuid, query: { name }, body }, etag),
      words: [
        "snapshot",
        "update",
        ...vmWords([vm]),
        name,
        "--name",
        body.name,
        "--description",
        body.description,
      ],
      effects: ["Its data stays the same."],
      done: `Snapshot ${body.name} was updated.`,
    }),
  });
}

function remove(vm: VmRow, { name }: Snapshot): void {
  showForm({
    title: `Delete snapshot ${name}?`,
    action: "Delete snapshot",
    isDangerous: true,
    plan: () => ({
      call: call("DELETE /vms/{uuid}/snapshots", { uuid: vm.uuid, query: { name } }),
      words: ["snapshot", "delete", ...vmWords([vm]), name],
      effects: [`You can no longer revert to it. ${vm.name} and its other snapshots keep their data.`],
      done: `Snapshot ${name} was deleted.`,
    }),
  });
}
