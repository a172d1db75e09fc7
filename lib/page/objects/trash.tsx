// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount, counted } from "../../cli/output/human.ts";
import { withLatestNames } from "../../client/stored_names.ts";
import type { TrashedVm } from "../../model/api.gen.ts";
import { canUndo, stateWords, swapWords, trashKindWords, UNTIL_EMPTIED } from "../../model/storage/trash.ts";
import { useAnswer } from "../live/answers.ts";
import { ask, messageOf } from "../live/api.ts";
import { call } from "../live/calls.ts";
import { useListed } from "../live/listed.ts";
import { cluster } from "../live/store.ts";
import { Ago, Note } from "../parts/basics.tsx";
import { flags } from "../parts/flags.ts";
import { FormDialog, showForm } from "../parts/form_dialog.tsx";
import { hostChoices, hostField } from "../parts/host_choices.ts";
import { List, Offers } from "../parts/list.tsx";
import { showDialog, tell } from "../parts/overlays.tsx";
import { capitalised } from "../parts/states.tsx";
import { confirmed, dateText, twoLines } from "./common.tsx";
import { repeatedWhileBusy } from "./busy_vm.ts";
import { advised } from "../parts/advice.tsx";
import { DELETED, useAbsence } from "../live/absences.ts";
import { useProtection } from "../live/protection.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { Runstate } from "../../model/enums.ts";
import { carryOut } from "../live/changes.ts";
import type { VmRow } from "../live/messages.ts";
import { recalled } from "../live/recalled.ts";

export function Trash(): JSX.Element {
  const { value, error } = useListed("GET /trash", {});
  const absence = useAbsence();
  const hasProtection = useProtection(value);
  const whyNoUndo = (entry: TrashedVm): string | false => {
    if (!canUndo(entry)) return false;
    if (!cluster.vms.has(entry.vm)) return "No undo: its VM is gone";
    return entry.files.length > 0 && hasProtection(entry.vm) && "No undo: its VM has deletion protection";
  };
  const emptyAll = confirmed("Empty trash", "permanently", {
    may: !!value?.items.length && "admin",
    confirmWith: "empty",
    call: call("DELETE /trash", {}),
    words: ["trash", "empty", "--all"],
    effects: ["All VMs and disks in the trash are deleted. This cannot be undone."],
    done: "",
    after: ({ result: { left } }) =>
      left[0]
        ? tell("warn", `The trash still has ${counted(left.length, "item")}: ${left[0].reason}`)
        : tell("good", "The trash is empty."),
  });
  return (
    <List
      title="Deleted VMs and disks"
      rows={value && withLatestNames(value.items, [...cluster.vms.values()]).toReversed()}
      error={error}
      name={({ name }) => name}
      id={({ id }) => id}
      empty="The trash is empty."
      columns={[
        ["Name", (entry) => twoLines(entry.name, advised(entry.damage) || whyNoUndo(entry))],
        ["Contents", (entry) => twoLines(capitalised(trashKindWords(entry)), contentsOf(entry))],
        ["Size", ({ size }) => amount(size)],
        ["Deleted", ({ deleted }) => <Ago time={deleted} />],
        ["Kept until", ({ until }) => until === UNTIL_EMPTIED ? "Emptied" : dateText(until)],
      ]}
      actions={[emptyAll]}
      rowActions={(entry) =>
        entry.busy ? [] : [
          {
            label: "Undo",
            may: canUndo(entry) && mayRestore(entry) && !whyNoUndo(entry),
            run: () => undo(entry),
          },
          {
            label: canUndo(entry) ? "Restore files" : "Restore",
            may: entry.files.length > 0 && mayRestore(entry),
            run: () => restore(entry, !cluster.vms.has(entry.vm) && absence(entry.vm) !== DELETED),
          },
          confirmed("Delete", `${entry.name} permanently`, {
            confirmWith: entry.name,
            call: call("DELETE /trash/{uuid}", { uuid: entry.id }),
            words: ["trash", "empty", entry.id],
            effects: ["Its disks are deleted. This cannot be undone."],
            done: `${entry.name} was deleted permanently.`,
            override: {
              flag: "--force",
              label: "Force deletion",
              call: call("DELETE /trash/{uuid}", { uuid: entry.id, query: { force: true } }),
              effects: [
                "Everything in it is deleted, also files that are not its own. This cannot be undone.",
              ],
            },
          }),
        ]}
    />
  );
}

function contentsOf({ files, state }: TrashedVm): string {
  return [files.length > 0 && counted(files.length, "file"), stateWords(state)].filter(Boolean).join(", ");
}

export function mayRestore(entry: TrashedVm): boolean {
  return cluster.mayRestore(entry.vm, { ...entry, custom: entry.custom ?? [] });
}

const MAC_ADDRESS = /^[\da-f:]{17}$/;

/** The MAC addresses of the NICs that the user may not bring back. The refusal of a dry run names them. */
async function deniedNics({ id, definition }: TrashedVm, host: string): Promise<readonly string[]> {
  if (!definition || !cluster.link.user?.scope) return [];
  const { check } = call("POST /trash/{uuid}/restore", { uuid: id, body: { host } });
  const refusal = await check?.(new AbortController().signal).then(() => "", messageOf);
  const { subjects, codes } = recalled(refusal ?? "");
  if (!codes.includes("--remove-net")) return [];
  return [...new Set(subjects.map(({ name }) => name).filter((name) => MAC_ADDRESS.test(name)))];
}

export async function restore(entry: TrashedVm, isAtRemote: boolean): Promise<void> {
  const { id, name, host: last, definition } = entry;
  const options = hostChoices();
  const suggested = cluster.answers(last) ? last : options[0]?.[0] ?? "";
  const denied = await deniedNics(entry, suggested);
  showForm({
    title: `Restore ${name}`,
    action: "Restore",
    initial: { host: suggested, name: "", dropsNics: denied.length > 0 },
    fields: () => [
      definition && hostField(options),
      definition &&
      {
        key: "name",
        label: "New name",
        isRequired: isAtRemote,
        hint: isAtRemote
          ? "The VM is at a remote, so this becomes a copy."
          : "If another VM has its name or paths by now.",
      },
      denied.length > 0 &&
      {
        key: "dropsNics",
        label: "Leave out NICs",
        hint: `Your team was not granted the network or firewall group of ${denied.join(", ")}.`,
      },
    ],
    plan: ({ host, name: newName, dropsNics }) => ({
      call: call("POST /trash/{uuid}/restore", {
        uuid: id,
        body: { host, name: newName || undefined, remove_nets: dropsNics ? denied : undefined },
      }),
      words: [
        "trash",
        "restore",
        id,
        ...flags({
          host: host !== last && cluster.hostName(host),
          name: newName,
          "remove-net": dropsNics && denied,
          "files-only": canUndo(entry),
        }),
      ],
      effects: [
        newName ? "The disks get paths with the new name." : "The disks return to their paths.",
        definition ? "The VM is defined again, and stays off." : "No VM is changed.",
        dropsNics && `It loses ${counted(denied.length, "NIC")}; you can add others on its Network tab.`,
      ],
      done: `${newName || name} was restored.`,
    }),
    after: ({ result }) => result.warnings.forEach((warning) => tell("warn", warning)),
  });
}

function undo(entry: TrashedVm): void {
  showDialog(() => <UndoForm entry={entry} />);
}

function UndoForm({ entry: { id, vm, name, deleted } }: { readonly entry: TrashedVm }): JSX.Element {
  const row = cluster.vms.get(vm);
  const runs = row !== undefined && !OFF.includes(row.runstate);
  const { value: planned, error } = useAnswer(
    runs ? undefined : id,
    (signal) => ask("POST /trash/{uuid}/undo?dry_run=true", { uuid: id, signal }),
  );
  return (
    <FormDialog
      title={`Undo the change of ${name}`}
      action="Undo"
      skipsDryRun
      isLoading={runs}
      plan={() => {
        if (error !== undefined) throw error;
        return {
          call: repeatedWhileBusy(call("POST /trash/{uuid}/undo", { uuid: id })),
          words: ["trash", "restore", id],
          effects: [
            `${name} is rolled back to how it was before ` +
            `${dateText(deleted)}${planned ? `: ${swapWords(planned).join("; ")}` : ""}.`,
            "Its current disks go to the trash.",
            ...planned?.warnings.map((warning) => `${capitalised(warning)}.`) ?? [],
          ],
          done: `The change of ${name} was undone.`,
        };
      }}
      after={({ result }) => result.warnings.forEach((warning) => tell("warn", warning))}
    >
      {runs && <StopFirst vm={row} />}
    </FormDialog>
  );
}

/** It keeps the dialog open, which goes on by itself once the VM is off. */
function StopFirst({ vm }: { readonly vm: VmRow }): JSX.Element {
  const stop = (force: 0 | 1, done: string) => async (): Promise<void> => {
    await carryOut("DELETE /vms/{uuid}/runstate/boot", { uuid: vm.uuid, body: { force } });
    tell("good", `${vm.name} was ${done}.`);
  };
  const mayStop = cluster.mayOperate(vm) && vm.runstate !== Runstate.none;
  return (
    <Note tone="warn">
      <p>{vm.name} must be off first. Forcing it off loses what the guest has not written to its disks.</p>
      <Offers
        offers={[
          {
            label: "Shut down",
            may: mayStop && vm.runstate === Runstate.running,
            run: stop(0, "asked to shut down"),
          },
          { label: "Force off", may: mayStop, isDangerous: true, run: stop(1, "forced off") },
        ]}
      />
    </Note>
  );
}
