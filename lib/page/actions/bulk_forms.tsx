// SPDX-License-Identifier: GPL-2.0-or-later
/** The forms that tag, snapshot, back up or isolate several VMs, each as one batch. */
import type { JSX } from "preact";
import { parseTagChange } from "../../cli/definition/tag_input.ts";
import { groupedWarnings } from "../../cli/output/grouped_warnings.ts";
import { counted, nameList } from "../../cli/output/human.ts";
import type { BodyOf } from "../../client/routes.ts";
import { BACKUP_ROUTE, type BatchRoute } from "../../model/batch.ts";
import { isTag } from "../../model/vm.ts";
import { ApiError, ask } from "../live/api.ts";
import type { Call } from "../live/calls.ts";
import { shownFirst } from "../live/effects.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Note } from "../parts/basics.tsx";
import { vmWords } from "../parts/command_line.tsx";
import { flags } from "../parts/flags.ts";
import { FormDialog, showForm } from "../parts/form_dialog.tsx";
import { showDialog } from "../parts/overlays.tsx";
import { defaultPoolOf, usePoolChoices } from "../parts/pool_choices.ts";
import { linesOf } from "../parts/tags.tsx";
import { ChipsField } from "../widgets/chips.tsx";
import { TagsField } from "../widgets/vms.tsx";
import { isOff } from "./definitions.ts";
import { changeEach, type Changes, namesOf } from "./requests.ts";
import type { BatchItem } from "../../model/api.gen.ts";

/** A dry run follows each pause in typing, and reads the storage for each VM. */
export const CHECKED_MAX = 25;
const REFUSALS_SHOWN = 3;

export interface Selection {
  readonly vms: readonly VmRow[];
  /** They are selected too, but the action is not possible with them. */
  readonly omitted: readonly VmRow[];
}

export function tags(selection: Selection): void {
  const { vms } = selection;
  const present = Map.groupBy(vms.flatMap(({ customs }) => customs.filter(isTag)), ({ name }) => name);
  showForm({
    title: `Tags of ${namesOf(vms)}`,
    action: "Save tags",
    children: <Members {...selection} />,
    initial: { set: "", remove: "" },
    fields: ({ remove }) => [
      { key: "set", label: "Set tags", placeholder: "tier=web", isRequired: !remove, widget: TagsField },
      {
        key: "remove",
        label: "Remove tags",
        placeholder: "The name of a tag",
        widget: (props) => <ChipsField {...props} isByLine suggestions={[...present.keys()]} />,
      },
    ],
    plan(values) {
      const set = linesOf(values.set);
      const remove = linesOf(values.remove);
      const body = parseTagChange(set, remove);
      return {
        call: shownFirst(batchCall(vms, "POST /vms/{uuid}/tags", body, { done: "updated", parallel: 8 })),
        words: ["vm", "tag", ...vmWords(vms), ...flags({ set, remove })],
        effects: [
          ...(body.set ?? []).map(({ name, value }) => {
            const replaced = present.get(name)?.filter((tag) => tag.value !== value).length;
            return `${name}=${value} is set${
              replaced ? `, replacing another value on ${counted(replaced, "VM")}` : ""
            }.`;
          }),
          ...remove.map((name) =>
            `${name} is removed from ${counted(present.get(name)?.length ?? 0, "VM")}.`
          ),
          "Other tags stay.",
        ],
        done: "",
      };
    },
  });
}

export function snapshot(selection: Selection): void {
  const { vms } = selection;
  showForm({
    title: `Take snapshots of ${namesOf(vms)}`,
    action: "Take snapshots",
    children: <Members {...selection} />,
    initial: { name: "", description: "", memory: false as boolean },
    fields: () => [
      { key: "name", label: "Name", placeholder: "before-upgrade", isRequired: true },
      { key: "description", label: "Description" },
      !vms.some(({ uuid }) => isOff(uuid)) && { key: "memory", label: "Include memory" },
    ],
    plan: ({ name, ...rest }) => ({
      call: batchCall(vms, "POST /vms/{uuid}/snapshots", { name, ...rest }, { done: "snapshotted" }),
      words: ["snapshot", "create", ...vmWords(vms), name, ...flags(rest)],
      effects: [
        "Each VM gets its own snapshot, a few at a time, so they are not of the same instant.",
        rest.memory ? "Each guest is paused while its memory is saved." : "Guests keep running.",
        "You can revert or delete them together under Backups, Snapshots.",
      ],
      done: "",
    }),
  });
}

export function backup(selection: Selection): void {
  showDialog(() => <BackupForm {...selection} />);
}

function BackupForm(selection: Selection): JSX.Element {
  const { vms } = selection;
  const options = usePoolChoices(vms[0]?.host, "backup");
  return (
    <FormDialog
      key={defaultPoolOf(options)}
      title={`Back up ${namesOf(vms)}`}
      action="Back up"
      initial={{ pool: defaultPoolOf(options), full: false as boolean, compress: false as boolean }}
      fields={() => [
        { key: "pool", label: "Pool", options },
        { key: "full", label: "Full backup" },
        { key: "compress", label: "Compress" },
      ]}
      plan={(body) => ({
        call: batchCall(vms, BACKUP_ROUTE, body, { done: "backed up", parallel: 2 }),
        words: ["vm", "backup", ...vmWords(vms), ...flags(body)],
        effects: [
          `Their disks and definitions are copied to ${body.pool}, two VMs at a time. Guests keep running.`,
          !body.full && "Where possible, only the changes since the last backup are copied.",
        ],
        done: "",
      })}
    >
      <Members {...selection} />
    </FormDialog>
  );
}

export function isolate(selection: Selection): void {
  const { vms } = selection;
  showForm({
    title: `Isolate ${namesOf(vms)} from all networks?`,
    action: "Isolate",
    isDangerous: true,
    children: <Members {...selection} />,
    plan: () => ({
      call: batchCall(vms, "POST /vms/{uuid}/isolation", undefined, { done: "isolated", parallel: 8 }),
      words: ["vm", "isolate", ...vmWords(vms)],
      effects: ["Their NICs are disconnected until you reconnect them. Their consoles keep working."],
      done: "",
    }),
  });
}

export function reconnect(selection: Selection): void {
  const { vms } = selection;
  showForm({
    title: `Reconnect ${namesOf(vms)}?`,
    action: "Reconnect",
    children: <Members {...selection} />,
    plan: () => ({
      call: batchCall(vms, "DELETE /vms/{uuid}/isolation", undefined, { done: "reconnected", parallel: 8 }),
      words: ["vm", "reconnect", ...vmWords(vms)],
      effects: ["Their guests can reach other machines again, and those can reach them."],
      done: "",
    }),
  });
}

export function Members({ vms, omitted }: Selection): JSX.Element {
  return (
    <>
      <p class="muted">{nameList(vms)}</p>
      {omitted.length > 0 && (
        <Note tone="warn">Skipped because of their state or your permissions: {nameList(omitted)}.</Note>
      )}
    </>
  );
}

/**
 * The form closes once the batch is sent. A message then reports on its VMs.
 * @param body that of all VMs, unless `options` has one for each
 */
export function batchCall<R extends BatchRoute>(
  vms: readonly VmRow[],
  route: R,
  body: BodyOf<R> | undefined,
  options: Changes<R>,
): Call {
  const bodyOf = options.body ?? (() => body as BodyOf<R>);
  const check = async (signal: AbortSignal): Promise<readonly string[]> => {
    const batch = {
      route,
      items: vms.slice(0, CHECKED_MAX).map((vm) => ({
        uuid: vm.uuid,
        body: bodyOf(vm) as BatchItem["body"],
      })),
    };
    const { items } = await ask("POST /batches?dry_run=true", { body: batch, signal });
    const refusals = items.flatMap(({ uuid, error }) =>
      error ? { ...error, name: cluster.vmName(uuid) } : []
    );
    const [first] = refusals;
    if (first && refusals.length === vms.length) throw new ApiError(first.detail, undefined, first.errors);
    const further = refusals.slice(REFUSALS_SHOWN);
    return [
      ...refusals.slice(0, REFUSALS_SHOWN).map(({ name, detail }) => `This will fail for ${name}. ${detail}`),
      ...further.length > 0 ? [`It will also fail for ${nameList(further)}.`] : [],
      ...groupedWarnings(items.map(({ uuid, warning }) => ({ name: cluster.vmName(uuid), warning })))
        .map((line) => `For ${line}`),
      ...vms.length > CHECKED_MAX
        ? [
          `Only the first ${CHECKED_MAX} of ${vms.length} VMs were checked. It may fail or have other effects for the rest.`,
        ]
        : [],
    ];
  };
  return {
    // A token for other hosts gets no batch here, so changeEach sends its requests one by one.
    check: (signal) =>
      check(signal).catch((error) =>
        error.status === 403 ? ["These VMs could not be checked beforehand."] : Promise.reject(error)
      ),
    send() {
      changeEach(vms, route, { ...options, body: bodyOf });
      return Promise.resolve({ result: undefined });
    },
  };
}
