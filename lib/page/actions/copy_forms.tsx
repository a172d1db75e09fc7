// SPDX-License-Identifier: GPL-2.0-or-later
/** The forms that copy a VM's disks or keep their state. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { cloneDefinition } from "../../cli/definition/copy.ts";
import { withRemovedSettings } from "../../model/definition/settings.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import type { Vmdef } from "../../model/vm.ts";
import { ask } from "../live/api.ts";
import { call } from "../live/calls.ts";
import type { VmRow } from "../live/messages.ts";
import { vmWords } from "../parts/command_line.tsx";
import { flags } from "../parts/flags.ts";
import { FormDialog, showForm } from "../parts/form_dialog.tsx";
import { showDialog } from "../parts/overlays.tsx";
import { defaultPoolOf, usePoolChoices, usePoolPaths } from "../parts/pool_choices.ts";
import { creating, isOff, readSizedVm } from "./definitions.ts";
import { linesOf } from "../parts/tags.tsx";
import { useReconnection } from "../parts/reconnection.ts";
import { withoutUntrusted } from "../../model/definition/recreation.ts";

const KEEPS_RUNNING = "The guest keeps running. With an agent, its file systems are frozen for an instant.";

const EXCLUDE = {
  key: "exclude",
  label: "Leave out",
  hint: "Paths of disks, one per line",
  rows: 2,
  isAdvanced: true,
} as const;

function excluded(text: string): readonly string[] | undefined {
  return text.trim() ? linesOf(text) : undefined;
}

export function snapshot(vm: VmRow): void {
  const { uuid } = vm;
  showForm({
    title: `Take a snapshot of ${vm.name}`,
    action: "Take snapshot",
    initial: { name: "", description: "", memory: false as boolean, exclude: "" },
    fields: () => [
      { key: "name", label: "Name", placeholder: "before-upgrade", isRequired: true },
      { key: "description", label: "Description" },
      !isOff(uuid) && { key: "memory", label: "Include memory" },
      EXCLUDE,
    ],
    plan: ({ name, ...rest }) => ({
      call: call("POST /vms/{uuid}/snapshots", {
        uuid,
        body: { name, ...rest, exclude: excluded(rest.exclude) },
      }),
      words: [
        "snapshot",
        "create",
        ...vmWords([vm]),
        name,
        ...flags({ ...rest, exclude: excluded(rest.exclude) }),
      ],
      effects: [
        "The state of its disks is kept beside them, so this is not a backup.",
        rest.memory ? "The guest is paused while its memory is saved." : !isOff(uuid) && KEEPS_RUNNING,
        "It also has the VM's hardware settings and TPM state.",
      ],
      done: `Snapshot ${name} was taken.`,
    }),
  });
}

export function backup(vm: VmRow): void {
  showDialog(() => <BackupForm vm={vm} />);
}

function BackupForm({ vm }: { readonly vm: VmRow }): JSX.Element {
  const { uuid, name } = vm, options = usePoolChoices(vm.host, "backup");
  // The fields must not change while the form is open.
  const [wasOff] = useState(() => isOff(uuid));
  return (
    <FormDialog
      key={defaultPoolOf(options)}
      title={`Back up ${name}`}
      action="Back up"
      initial={{
        pool: defaultPoolOf(options),
        full: false as boolean,
        incremental: false as boolean,
        compress: false as boolean,
        allowstall: false as boolean,
        exclude: "",
      }}
      fields={() => [
        { key: "pool", label: "Pool", options },
        wasOff ? { key: "incremental", label: "Incremental backup" } : { key: "full", label: "Full backup" },
        { key: "compress", label: "Compress" },
        EXCLUDE,
        {
          key: "allowstall",
          label: "Allow stalls",
          hint: "It also runs without staging space, so a hung pool stalls the guest.",
          isAdvanced: true,
        },
      ]}
      plan={({ allowstall, ...body }) => ({
        call: call("POST /vms/{uuid}/backups", {
          uuid,
          body: {
            ...body,
            incremental: body.incremental || undefined,
            compress: body.compress || undefined,
            allowstall: allowstall || undefined,
            exclude: excluded(body.exclude),
          },
        }),
        words: [
          "vm",
          "backup",
          ...vmWords([vm]),
          ...flags({ ...body, "allow-stall": allowstall, exclude: excluded(body.exclude) }),
        ],
        effects: [
          `Its disks and its definition are copied to ${body.pool}.`,
          (isOff(uuid) ? body.incremental : !body.full) &&
          "Where possible, only the changes since the last backup are copied.",
          isOff(uuid) ? "Starting the VM cancels the backup." : KEEPS_RUNNING,
        ],
        done: `${name} was backed up.`,
      })}
    />
  );
}

/** @param snapshot the name of the one to clone, instead of the present state */
export async function clone(vm: VmRow, snapshot?: string): Promise<void> {
  const { def: present, flaw } = await readSizedVm(vm.uuid);
  if (flaw) throw new Error(`Cannot clone ${vm.name}: its definition is incomplete: ${flaw}`);
  const def = snapshot === undefined
    ? present
    : await ask("GET /vms/{uuid}/snapshots/definition", { uuid: vm.uuid, query: { name: snapshot } });
  showDialog(() => <CloneForm vm={vm} def={def} snapshot={snapshot} />);
}

function CloneForm(
  { vm, def, snapshot }: { readonly vm: VmRow; readonly def: Vmdef; readonly snapshot: string | undefined },
): JSX.Element {
  const pools = usePoolChoices(vm.host, "copy");
  const allPools = usePoolPaths(vm.host);
  const reconnection = useReconnection(def);
  return (
    <FormDialog
      title={snapshot ? `Clone ${vm.name} as it was at ${snapshot}` : `Clone ${vm.name}`}
      action="Clone"
      initial={{ name: "", pool: "", net: reconnection.initial, start: false as boolean }}
      fields={() => [
        { key: "name", label: "Name of the clone", isRequired: true },
        { key: "pool", label: "Pool", options: [["", "Same as the original"], ...pools] },
        reconnection.field,
        { key: "start", label: "Start it afterwards" },
      ]}
      plan={({ name, pool, net, start }) => {
        const { nets = def.nets, words } = reconnection.plan(net);
        const { def: trusted, notes } = withoutUntrusted({ ...def, nets });
        const vmdef = withRemovedSettings(cloneDefinition(trusted, name, pool || undefined, allPools), def);
        return {
          call: creating(() => ({ vmdef, host: vm.host, clone_of: vm.uuid, snapshot }), start),
          words: ["vm", "clone", ...vmWords([vm]), name, ...flags({ snapshot, pool, start }), ...words],
          effects: [
            `${name} gets the same hardware and tags, full copies of the disks, and new MAC addresses.`,
            snapshot
              ? `Its hardware and disks are those of the snapshot. ${vm.name} stays as it is.`
              : isOff(vm.uuid)
              ? `${vm.name} must stay off meanwhile.`
              : `${vm.name} keeps running, and is copied from a temporary snapshot.`,
            ...notes.map((note) => `Note: ${note}.`),
          ],
          done: `${vm.name} was cloned as ${name}.`,
        };
      }}
    />
  );
}

export function template(vm: VmRow): void {
  showForm({
    title: `Make a template of ${vm.name}`,
    action: "Make template",
    initial: { name: "" },
    fields: () => [{ key: "name", label: "Name of the template", isRequired: true }],
    plan: (body) => ({
      call: call("POST /vms/{uuid}/template", { uuid: vm.uuid, body }),
      words: ["vm", "template", ...vmWords([vm]), body.name],
      effects: [
        `Its disks and its definition are copied, and ${vm.name} stays as it is.`,
        "Every operator can then choose the template as the source of a new VM.",
      ],
      done: `Template ${body.name} was created.`,
    }),
  });
}

export function exportOva(vm: VmRow): void {
  showForm({
    title: `Export ${vm.name}`,
    action: "Export",
    initial: { path: `${IMAGES_ROOT}/${vm.name}.ova`, tpm: false as boolean },
    fields: () => [
      { key: "path", label: "File", isRequired: true },
      { key: "tpm", label: "Include the TPM state, unencrypted", isAdvanced: true },
    ],
    plan: (body) => ({
      call: call("POST /vms/{uuid}/ova", {
        uuid: vm.uuid,
        body: { path: body.path, tpm_state: body.tpm || undefined },
      }),
      words: ["vm", "export-ova", ...vmWords([vm]), body.path, ...flags({ "tpm-state": body.tpm })],
      effects: ["The VM is written to the shared storage as an OVA. Do not start or stop it meanwhile."],
      done: `${vm.name} was exported to ${body.path}.`,
    }),
  });
}
