// SPDX-License-Identifier: GPL-2.0-or-later
/** What can be done with a backup. Its VM may be deleted. */
import type { JSX } from "preact";
import type { Backup, BackupTarget } from "../../../model/api.gen.ts";
import { fileName } from "../../../model/definition/new_paths.ts";
import { NO_DISK, uncertainDisks } from "../model/restore/in_place.ts";
import { call } from "../../../page/live/calls.ts";
import { cluster } from "../../../page/live/store.ts";
import { vmWords } from "../../../page/parts/command_line.tsx";
import { flags } from "../../../page/parts/flags.ts";
import { FormDialog, showForm } from "../../../page/parts/form_dialog.tsx";
import { anyHost, hostChoices, hostField } from "../../../page/parts/host_choices.ts";
import { showDialog } from "../../../page/parts/overlays.tsx";
import { usePoolChoices } from "../../../page/parts/pool_choices.ts";
import { isOff, readVm } from "../../../page/actions/definitions.ts";
import { type LiveChoice, restoringAsNew, restoringInPlace } from "./restores.ts";
import { countIn } from "../../../page/objects/values.ts";
import { hardwareFields, hardwarePlan, type HardwareValues, SAVED_HARDWARE } from "./hardware_choice.ts";
import { useNetworkMapping } from "./network_mapping.ts";
import type { Values } from "../../../page/parts/form_field.tsx";
import type { Vmdef } from "../../../model/vm.ts";
import { Note } from "../../../page/parts/basics.tsx";
import { dateText } from "../../../page/parts/dates.ts";
import { callsInTurn } from "../../../page/parts/in_turn.ts";
import { counted, nameList } from "../../../cli/output/human.ts";
import { capitalised } from "../../../page/parts/states.tsx";
import { riskOfTwins } from "../model/restore/risks.ts";
import { damagePlan, salvageField } from "./damage_choice.ts";
import { verifying } from "./verification.ts";
import { useState } from "preact/hooks";
import { useFateOfFiles } from "../../../page/live/trash_hours.ts";

export function vmNameOf({ vm, vmdef }: Backup): string {
  return cluster.vms.get(vm)?.name ?? vmdef.name;
}

/** Another VM may have the name of a deleted one. */
function vmWord({ vm }: Backup): string {
  const row = cluster.vms.get(vm);
  return (row && vmWords([row])[0]) ?? vm;
}

function timeOf({ taken }: Backup): string {
  return dateText(taken);
}

const NOT_LIVE = { live: false as boolean, bandwidth: "" };
const LIVE_FIELD = { key: "live", label: "Live restore: run it while its disks are copied" } as const;
const BANDWIDTH_FIELD = { key: "bandwidth", label: "Bandwidth limit (MiB/s)", placeholder: "None" } as const;

function livePlan(
  live: boolean,
  limit: string,
): { body: LiveChoice; words: readonly string[]; effects: readonly string[] } {
  if (!live) return { body: {}, words: [], effects: [] };
  const bandwidth = limit ? countIn({ bandwidth: limit }, "bandwidth", 1) : undefined;
  return {
    body: { live, bandwidth },
    words: flags({ live, bandwidth: bandwidth && `${bandwidth}MiB` }),
    effects: ["It starts at once, and needs the backup's pool until the copy has finished."],
  };
}

/** Replaces the disks of its VM, or brings a deleted VM back. */
export async function restore(backup: Backup): Promise<void> {
  if (!cluster.vms.has(backup.vm)) return showDialog(() => <NewVmForm backup={backup} isCopy={false} />);
  const { def } = await readVm(backup.vm);
  if (def.deletion_protection) return showDialog(() => <NewVmForm backup={backup} isCopy isProtected />);
  showDialog(() => <InPlaceForm backup={backup} def={def} />);
}

function InPlaceForm({ backup, def }: { readonly backup: Backup; readonly def: Vmdef }): JSX.Element {
  const uncertain = uncertainDisks(def, backup);
  const toPair = (salvage: boolean): typeof uncertain =>
    uncertain.filter(({ saved }) => !damagePlan(backup, salvage).body.exclude?.includes(saved));
  const mapping = useNetworkMapping(def, cluster.vms.get(backup.vm)?.host);
  const [wasRunning] = useState(() => !isOff(backup.vm));
  const fate = useFateOfFiles(cluster.vms.get(backup.vm)?.host);
  return (
    <FormDialog<Values, unknown>
      title={`Restore ${def.name} in place?`}
      action="Restore"
      confirmWith={def.name}
      initial={{
        ...Object.fromEntries(uncertain.map(({ saved }) => [saved, ""])),
        // The VM has its NICs already, so a team needs no grant to keep them.
        ...Object.fromEntries(Object.entries(mapping.initial).map(([key, value]) => [key, value && ""])),
        ...NOT_LIVE,
        restart: wasRunning,
        salvage: false,
      }}
      fields={({ live, salvage }) => [
        salvageField(backup),
        ...toPair(salvage === true).map(({ saved, candidates }) => ({
          key: saved,
          label: `The backup of ${fileName(saved)} replaces`,
          isRequired: true,
          options: [["", "Choose a disk"], ...candidates.map((path) => [path, path] as const), [
            NO_DISK,
            "None: add it",
          ]] as const,
        })),
        { key: "restart", label: "Power it off if it runs, and start it afterwards" },
        LIVE_FIELD,
        live === true && BANDWIDTH_FIELD,
        ...mapping.fields(false).map((field) => ({ ...field, isAdvanced: true })),
      ]}
      plan={(values) => {
        const restart = values.restart === true;
        const how = livePlan(values.live === true, String(values.bandwidth));
        const damage = damagePlan(backup, values.salvage === true);
        const chosen = toPair(values.salvage === true).map(({ saved }) =>
          [saved, String(values[saved])] as const
        );
        const pairs = chosen.map(([saved, present]) => ({
          saved,
          present: present === NO_DISK ? "" : present,
        }));
        const { nets, words } = mapping.plan(values);
        const risk = riskOfTwins(backup, "in place");
        return {
          call: restoringInPlace(backup, pairs, {
            ...how.body,
            ...damage.body,
            ...restart && { restart },
            ...nets && { nets },
            ...risk !== undefined && { original_off: true },
          }),
          words: [
            "backup",
            "restore",
            vmWord(backup),
            backup.name,
            ...chosen.flatMap((pair) => ["--pair", pair.join("=")]),
            ...words,
            ...damage.words,
            ...how.words,
            ...flags({ restart }),
          ],
          effects: [
            `Its disks go back to ${timeOf(backup)}. ${restart ? "It is restarted" : "It must be off"}.`,
            risk && `${capitalised(risk)}.`,
            `The replaced disks ${fate}. ` +
            (nets ? "Its CPUs and memory stay." : "Its CPUs, memory and NICs stay."),
            ...how.effects,
          ],
          done: `${def.name} was restored.`,
        };
      }}
    />
  );
}

export function restoreAsNew(backup: Backup): void {
  showDialog(() => <NewVmForm backup={backup} isCopy />);
}

/** A copy that starts without any network, so that it can be examined. */
export function restoreInIsolation(backup: Backup): void {
  showDialog(() => <NewVmForm backup={backup} isCopy isIsolated />);
}

/** A name for the copy of a VM that no listed VM has. */
function copyName(original: string): string {
  const taken = new Set(cluster.vmsByName.map(({ name }) => name));
  for (let number = 1;; number++) {
    const name = `${original}-restored${number > 1 ? number : ""}`;
    if (!taken.has(name)) return name;
  }
}

type NewVmValues =
  & Values
  & HardwareValues
  & Readonly<Record<"name" | "pool" | "host" | "bandwidth", string>>
  & Readonly<Record<"start" | "isolated" | "live" | "salvage", boolean>>;

function NewVmForm(
  { backup, isCopy, isProtected, isIsolated = false }: {
    readonly backup: Backup;
    readonly isCopy: boolean;
    readonly isProtected?: boolean;
    readonly isIsolated?: boolean;
  },
): JSX.Element {
  const pools = usePoolChoices(anyHost(), "copy"), old = vmNameOf(backup);
  const [suggested] = useState(() => isIsolated ? copyName(old) : "");
  const mapping = useNetworkMapping(backup.vmdef, cluster.vms.get(backup.vm)?.host ?? anyHost());
  const risk = riskOfTwins(backup, isCopy ? "copy" : "as itself");
  return (
    <FormDialog<NewVmValues, unknown>
      title={isCopy
        ? `Restore ${old} as a new VM`
        : risk
        ? `Restore ${old} from ${backup.pulled?.source ?? "another cluster"}`
        : `Restore the deleted VM ${old}`}
      confirmWith={risk && old}
      action="Restore"
      initial={{
        ...mapping.initial,
        name: suggested,
        pool: "",
        host: "",
        start: isIsolated,
        isolated: isIsolated,
        salvage: false,
        ...SAVED_HARDWARE,
        ...NOT_LIVE,
      }}
      fields={({ live, isolated }) => [
        isCopy
          ? { key: "name", label: "Name of the new VM", isRequired: true }
          : { key: "name", label: "New name", hint: "If another VM has its name by now." },
        { key: "pool", label: "Pool", options: [["", "Default"], ...pools], isHalf: true },
        hostField(hostChoices("Automatic"), { isHalf: true }),
        salvageField(backup),
        ...mapping.fields(isolated),
        { key: "isolated", label: "Isolate it from all networks" },
        LIVE_FIELD,
        live ? BANDWIDTH_FIELD : { key: "start", label: "Start it afterwards" },
        ...hardwareFields(backup.vmdef),
      ]}
      plan={({ pool, host, start, isolated, ...values }) => {
        const how = livePlan(values.live, values.bandwidth);
        const name = values.name || undefined;
        const { nets, words } = mapping.plan(values);
        const { hardware, words: hardwareWords } = hardwarePlan(values);
        const damage = damagePlan(backup, values.salvage);
        const restored = name ?? backup.vmdef.name;
        return {
          call: restoringAsNew(backup, {
            name,
            pool: pool || undefined,
            host: host || undefined,
            nets,
            start,
            ...isolated && { isolated },
            ...hardware && { hardware },
            ...risk !== undefined && { original_off: true },
            ...how.body,
            ...damage.body,
          }),
          words: [
            "backup",
            "restore",
            vmWord(backup),
            backup.name,
            ...flags({ name, pool, host: host && cluster.hostName(host), start, isolated }),
            ...words,
            ...hardwareWords,
            ...damage.words,
            ...how.words,
          ],
          effects: [
            `${restored} is created with the ${hardware ? "" : "hardware and "}disks of ${timeOf(backup)}.`,
            name ? "It gets new MAC addresses." : "It gets its MAC addresses back.",
            isolated && "Its NICs stay disconnected until you reconnect it.",
            ...how.effects,
          ],
          done: `${restored} was restored.`,
        };
      }}
    >
      {risk && <Note tone="warn">{capitalised(risk)}. Make sure that it is off.</Note>}
      {isProtected && (
        <Note tone="warn">{old} has deletion protection, so it cannot be restored in place.</Note>
      )}
    </FormDialog>
  );
}

export function verify(backup: Backup): void {
  const { vm: uuid, name } = backup, query = { name };
  showForm({
    title: `Verify the backup of ${timeOf(backup)}`,
    action: "Verify",
    initial: { how: "read" },
    fields: () => [{
      key: "how",
      label: "Method",
      options: [["read", "Compare checksums"], ["boot", "Boot it"]],
    }],
    plan: ({ how }) =>
      how === "read"
        ? {
          call: verifying(backup),
          words: ["backup", "verify", vmWord(backup), "--backup", name],
          effects: [
            "The backup and those that it builds on are read in full, and compared with their checksums.",
          ],
          done: backup.checksums
            ? `The backup of ${timeOf(backup)} is intact.`
            : "No damage was found, but some files have no checksums.",
        }
        : {
          call: call("POST /vms/{uuid}/backups/test", { uuid, query }),
          words: ["backup", "test", vmWord(backup), name],
          effects: [
            "A temporary guest boots from the backup, cut off from the network. The backup is not changed.",
            "The test passes when its guest agent answers, and fails after 10 minutes.",
          ],
          done: `The backup of ${timeOf(backup)} has booted.`,
        },
  });
}

/** Compares the checksums of one backup of each of several VMs. */
export function verifyAll(backups: readonly Backup[]): void {
  const calls = backups.map((backup) => ({
    name: `that of ${vmNameOf(backup)}`,
    call: verifying(backup),
  }));
  showForm({
    title: `Verify the latest ${backups.length === 1 ? "backup" : "backups"} of ${
      counted(backups.length, "VM")
    }`,
    action: "Verify",
    children: <p class="muted">{nameList(backups.map((backup) => ({ name: vmNameOf(backup) })))}</p>,
    plan: () => ({
      call: callsInTurn(calls, { noun: "backup", verb: "verify", doing: "Verifying", done: "Verified" }),
      words: [],
      effects: [
        "Each backup and those that it builds on are read in full, and compared with their checksums.",
        "Keep this tab open until the end.",
      ],
      done: "",
    }),
  });
}

/** Protects a backup from retention and deletion, or describes it. */
export function keep(backup: Backup): void {
  const { vm: uuid, name } = backup;
  showForm({
    title: `Keep the backup of ${timeOf(backup)}`,
    action: "Save",
    initial: { isKept: true as boolean, description: backup.description ?? "" },
    fields: () => [
      { key: "isKept", label: "Protect it from retention and deletion" },
      { key: "description", label: "Note", placeholder: "Last clean one" },
    ],
    plan: ({ isKept, description }) => ({
      call: call("PUT /vms/{uuid}/backups", {
        uuid,
        query: { name },
        body: { protected: isKept, description },
      }),
      words: [
        "backup",
        "update",
        vmWord(backup),
        name,
        "--protected",
        isKept ? "yes" : "no",
        "--description",
        description,
      ],
      effects: [isKept ? "It stays until you end its protection here." : "Retention may delete it."],
      done: `The backup of ${timeOf(backup)} was updated.`,
    }),
  });
}

export function upload(backup: Backup, targets: readonly BackupTarget[]): void {
  const { vm: uuid, name } = backup;
  showForm({
    title: `Upload the backup of ${timeOf(backup)}`,
    action: "Upload",
    skipsDryRun: true,
    initial: { target: targets[0]?.name ?? "" },
    fields: () => [{ key: "target", label: "Target", options: targets.map(({ name }) => [name, name]) }],
    plan: ({ target }) => ({
      call: call("POST /vms/{uuid}/backups/upload", { uuid, body: { target, name } }),
      words: ["backup", "target", "upload", target, vmWord(backup), name],
      effects: [`The backup and those that it builds on are encrypted and copied to ${target}.`],
      done: `The backup of ${timeOf(backup)} was uploaded.`,
    }),
  });
}

export function remove(backup: Backup, listed: readonly Backup[]): void {
  const { vm: uuid, name } = backup;
  const child = listed.find(({ vm, disks }) => vm === uuid && disks.some(({ parent }) => parent === name));
  showForm({
    title: `Delete ${vmNameOf(backup)}'s backup of ${timeOf(backup)}?`,
    action: "Delete backup",
    isDangerous: true,
    plan: () => ({
      call: child
        ? call("POST /vms/{uuid}/backups/fold", { uuid, query: { name } })
        : call("DELETE /vms/{uuid}/backups", { uuid, query: { name } }),
      words: ["backup", "delete", vmWord(backup), name, ...flags({ fold: !!child })],
      effects: [
        !!child && `The backup of ${timeOf(child)} builds on it, and first gets the data that it needs.`,
        "It is deleted permanently. Off-site copies stay.",
      ],
      done: `The backup of ${timeOf(backup)} was deleted.`,
    }),
  });
}
