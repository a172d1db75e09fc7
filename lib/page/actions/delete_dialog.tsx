// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { nameList } from "../../cli/output/human.ts";
import { allDisks, outlivesVm, ownsStorage } from "../../model/vm.ts";
import { useAnswer, useJson } from "../live/answers.ts";
import { ask, messageOf } from "../live/api.ts";
import { call } from "../live/calls.ts";
import { go, place } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { Note } from "../parts/basics.tsx";
import { FoldedCommand, vmWords } from "../parts/command_line.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { Check, DialogButtons, Field, Form } from "../parts/forms.tsx";
import { closeDialog } from "../parts/overlays.tsx";
import { capitalised } from "../parts/states.tsx";
import { changeEach, namesOf } from "./requests.ts";
import { groupedWarnings } from "../../cli/output/grouped_warnings.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { Advice } from "../parts/advice.tsx";
import { flags } from "../parts/flags.ts";
import { isLasting } from "../live/refusals.ts";
import { hasCode } from "../../model/message_codes.ts";
import { recalled } from "../live/recalled.ts";

/** For VMs on more hosts, the host that serves the page answers for all. */
const HOSTS_ASKED_MAX = 16;

const DRY_RUNS_MAX = 200;
const DRY_RUNS_AT_ONCE = 3;

/** How long deleted disks can be restored, or why they may not be. */
type Safety = { readonly hours: number; readonly loss?: undefined } | { readonly loss: string };

/** What the dry runs for several VMs have found. */
interface Findings {
  /** Those that are certain to be refused. */
  readonly skipped: readonly VmRow[];
  readonly notes: readonly string[];
}

/** Deletes VMs, by default into the trash. If disks would be lost, the user has to type the name. */
export function DeleteDialog({ vms: selected }: { readonly vms: readonly VmRow[] }): JSX.Element {
  const [wantsDisks, setWantsDisks] = useState(true);
  const [skipsTrash, setSkipsTrash] = useState(false);
  const [typed, setTyped] = useState("");
  const [isSubmitted, setSubmitted] = useState(false);
  const only = selected.length === 1 ? selected[0]?.uuid : undefined;
  const { value } = useJson("GET /vms/{uuid}", only ? { uuid: only } : undefined);
  const disks = value &&
    allDisks(value.def).filter((disk) => ownsStorage(disk) && !disk.readonly && !outlivesVm(disk));
  const kept = value ? allDisks(value.def).filter(outlivesVm) : [];
  const withDisks = wantsDisks && disks?.length !== 0;
  const now = withDisks && skipsTrash;
  const body = { deletestorage: withDisks, ...now && { now } };
  const dryRun = useAnswer(
    only && [only, body],
    async (signal) => await call("DELETE /vms/{uuid}", { uuid: only ?? "", body }).check?.(signal),
  );
  const uuids = selected.map(({ uuid }) => uuid);
  const findings =
    useAnswer(only ? undefined : [uuids, body], (signal) => findingsOf(selected, body, signal)).value;
  const deletable = selected.filter((vm) => !findings?.skipped.some(({ uuid }) => uuid === vm.uuid));
  const vms = deletable.length > 0 ? deletable : selected;
  const trash = useAnswer(vms.map(({ uuid }) => uuid), (signal) => safetyOf(vms, signal));
  const safety: Safety | undefined = now
    ? { loss: "The disks are deleted permanently." }
    : trash.isOutdated
    ? undefined
    : trash.value;
  const names = namesOf(vms);
  const isOne = vms.length === 1;
  const its = `${isOne ? "its" : "their"} ${
    disks?.length === 1 ? "disk" : `${disks?.length ?? ""} disks`.trim()
  }`;
  const needsName = withDisks && safety?.loss !== undefined;
  const isReady = deletable.length > 0 && !value?.def.deletion_protection &&
    (!needsName || typed.trim() === names);
  const isKnown = !withDisks || safety !== undefined;
  // A quick Enter waits until it is known whether the disks would be lost.
  useEffect(() => {
    if (!isSubmitted || !isKnown) return;
    if (!isReady) return setSubmitted(false);
    closeDialog();
    changeEach(vms, "DELETE /vms/{uuid}", {
      body: () => body,
      done: "deleted",
      after: ({ uuid }) => place.value.pathname.startsWith(`/ui/vms/${uuid}`) && go("/ui/vms"),
    });
  }, [isSubmitted, isKnown]);
  return (
    <Dialog title={`Delete ${names}?`}>
      <Form submit={() => setSubmitted(true)}>
        {vms.length > 1 && <p class="muted">{nameList(vms)}</p>}
        {disks?.length !== 0 && (
          <Check value={wantsDisks} set={setWantsDisks}>
            {safety?.loss ? `Also delete ${its}` : `Move ${its} to the trash`}
          </Check>
        )}
        {withDisks && disks && <ul class="paths">{disks.map(({ path }) => <li key={path}>{path}</li>)}</ul>}
        <p aria-busy={!isKnown}>
          {!withDisks
            ? `${isOne ? "The VM" : "The VMs"} cannot be restored. Disks stay in their pools, as orphans.`
            : safety && safety.loss === undefined &&
              `You can restore ${isOne ? "the VM" : "the VMs"} from the trash for ${safety.hours} hours.`}
        </p>
        {kept.map(({ path, label }) => <p key={path}>Disk “{label}” is kept for the next VM: {path}</p>)}
        {dryRun.error && !dryRun.isOutdated && (
          <Note tone="bad">
            <Advice text={dryRun.error} vm={only ?? ""} />
          </Note>
        )}
        {(now ||
          [dryRun.error, ...findings?.notes ?? []].some((text) => hasCode(recalled(text ?? ""), "--now"))) &&
          <Check value={skipsTrash} set={setSkipsTrash}>Skip the trash</Check>}
        {dryRun.value?.map((text) => <Note key={text} tone="warn">{capitalised(text)}</Note>)}
        {findings?.notes.map((text) => <Note key={text} tone="warn">{text}</Note>)}
        {needsName && (
          <>
            <Note tone="warn">{safety.loss}</Note>
            <Field label={`Type “${names}” to confirm`} value={typed} set={setTyped} />
          </>
        )}
        <FoldedCommand words={["vm", "delete", ...vmWords(vms), ...flags({ storage: withDisks, now })]} />
        <DialogButtons>
          <button type="submit" class="danger" disabled={!isReady} autofocus>
            Delete {names}
            {withDisks && ` and ${its}`}
          </button>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}

async function findingsOf(
  vms: readonly VmRow[],
  body: { readonly deletestorage: boolean },
  signal: AbortSignal,
): Promise<Findings> {
  const asked = vms.slice(0, DRY_RUNS_MAX).map((vm) => ({
    ...vm,
    warning: "",
    refusal: undefined as unknown,
  }));
  await forEachConcurrently(DRY_RUNS_AT_ONCE, asked, async (vm) => {
    try {
      const warnings = await call("DELETE /vms/{uuid}", { uuid: vm.uuid, body }).check?.(signal);
      vm.warning = warnings?.join("; ") ?? "";
    } catch (refusal) {
      vm.refusal = refusal;
    }
  });
  const skipped = asked.filter(({ refusal }) => isLasting(refusal));
  const doubtful = asked.filter(({ refusal }) => refusal && !isLasting(refusal));
  const notes = [
    skipped[0] && `${messageOf(skipped[0].refusal)}. Skipped: ${nameList(skipped)}.`,
    doubtful[0] && `${messageOf(doubtful[0].refusal)}. This may fail for ${nameList(doubtful)}.`,
    ...groupedWarnings(asked),
    vms.length > DRY_RUNS_MAX &&
    `Only the first ${DRY_RUNS_MAX} VMs were checked for protection, jobs, forwards and high availability.`,
  ];
  return { skipped, notes: notes.filter((note) => typeof note === "string") };
}

/** Asks the VMs' own hosts, since each has its own `trash-hours`. */
async function safetyOf(vms: readonly VmRow[], signal: AbortSignal): Promise<Safety> {
  const hosts = [...new Set(vms.map(({ host }) => host))];
  try {
    const answers = await Promise.all(
      (hosts.length > HOSTS_ASKED_MAX ? [undefined] : hosts).map((host) =>
        Promise.all([
          ask("GET /trash", { query: { host }, signal }),
          ask("GET /storage", { query: { host }, signal }),
        ])
      ),
    );
    const hours = Math.min(...answers.map(([trash]) => trash.hours));
    if (hours === 0) return { loss: "The trash is disabled, so the disks are deleted permanently." };
    const withVolumes = new Set(answers.flatMap(([, { lvm = [] }]) => lvm.flatMap((pool) => pool.vms)));
    const losing = vms.filter(({ uuid }) => withVolumes.has(uuid));
    if (losing.length === 0) return { hours };
    return {
      loss: `The LVM volumes of ${nameList(losing)} are deleted permanently: LVM pools have no trash.`,
    };
  } catch {
    return { loss: "It is not known whether the trash can take the disks. They may be deleted permanently." };
  }
}
