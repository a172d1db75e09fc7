// SPDX-License-Identifier: GPL-2.0-or-later
import { useState } from "preact/hooks";
import type { DrainedVm, DrainState } from "../../model/cluster/drain.ts";
import { useAnswer } from "../live/answers.ts";
import { ask, messageOf, request } from "../live/api.ts";
import type { HostRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Note } from "../parts/basics.tsx";
import { FoldedCommand } from "../parts/command_line.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { Check, DialogButtons, Form } from "../parts/forms.tsx";
import { closeDialog, showDialog, tell } from "../parts/overlays.tsx";
import { capitalised } from "../parts/states.tsx";
import { useMemoryOverride } from "./memory_override.tsx";
import { Advice } from "../parts/advice.tsx";
import { flags } from "../parts/flags.ts";
import { hasCode, type MessageCode, type SuggestedFlag } from "../../model/message_codes.ts";
import { messageAt } from "../../model/message.ts";

/** The outcomes of which an administrator should know beforehand. */
const WARNINGS: Readonly<Partial<Record<DrainState, string>>> = {
  restarted: "Is restarted",
  stopped: "Is shut down",
  stayed: "Stays",
};

interface MaintenanceProps {
  readonly host: HostRow;
  /** Called when the host has accepted the request. */
  readonly changed: () => void;
}

/** Opens the dialog that ends a host's maintenance if that is on, and otherwise begins it. */
export function showMaintenance(host: HostRow, isOn: boolean, changed: () => void = () => {}): void {
  const props = { host, changed };
  showDialog(() => isOn ? <ResumeDialog {...props} /> : <DrainDialog {...props} />);
}

/** Begins or ends the maintenance of a host, if the user may. */
export function MaintenanceButton({ isOn, ...props }: MaintenanceProps & { readonly isOn: boolean }) {
  if (!cluster.isLive || !cluster.may("admin") || !cluster.answers(props.host.uuid)) return null;
  const show = () => showMaintenance(props.host, isOn, props.changed);
  return <button type="button" onClick={show}>{isOn ? "Exit maintenance" : "Drain for maintenance"}</button>;
}

function send(sent: Promise<unknown>, { host, changed }: MaintenanceProps, done: string): void {
  closeDialog();
  sent.then(
    () => [changed(), tell("good", `${host.name} ${done}.`)],
    (error) => tell("bad", messageOf(error)),
  );
}

/** Shows by a dry run what becomes of each VM. Those that do not simply move come first. */
function DrainDialog(props: MaintenanceProps) {
  const { uuid, name } = props.host;
  const { checkbox, ...memory } = useMemoryOverride();
  const [shutdown, setShutdown] = useState(false);
  const [force, setForce] = useState(false);
  const [copiesDisks, setCopiesDisks] = useState(false);
  const stops = shutdown ? { shutdown, force } : {};
  const body = { ...memory.body, ...stops, ...copiesDisks && { copy_disks: true } };
  const words = [...memory.words, ...flags({ ...stops, "copy-disks": copiesDisks })];
  const { value, error } = useAnswer(
    [uuid, body],
    (signal) => ask("POST /hosts/{uuid}/drain?dry_run=true", { uuid, body, signal }),
  );
  const vms = value?.vms.toSorted((a, b) => Number(b.state in WARNINGS) - Number(a.state in WARNINGS));
  const someReasonHas = (code: MessageCode | SuggestedFlag): boolean =>
    vms?.some((vm) => hasCode(messageAt(vm, "reason"), code)) ?? false;
  return (
    <Dialog title={`Drain ${name}?`}>
      <Form
        submit={() => send(request("POST /hosts/{uuid}/drain", { uuid, body }), props, "is being drained")}
      >
        <p>Its VMs move to other hosts. It accepts no VMs until it exits maintenance.</p>
        {error
          ? <Note tone="bad">{error}</Note>
          : !vms && <p class="muted waiting">Asking the other hosts…</p>}
        {vms?.length === 0 && <p class="muted">It has no VMs.</p>}
        <ul class="steps">{vms?.map((vm) => <Outcome key={vm.vm} {...vm} />)}</ul>
        {checkbox(someReasonHas("memory_shortage"))}
        {(copiesDisks || someReasonHas("--copy-disks")) && (
          <Check value={copiesDisks} set={setCopiesDisks}>Copy the disks in local pools</Check>
        )}
        {(shutdown || someReasonHas("--shutdown")) && (
          <Check value={shutdown} set={setShutdown}>Shut down VMs that cannot move</Check>
        )}
        {shutdown && <Check value={force} set={setForce}>Power off guests that do not shut down</Check>}
        <FoldedCommand words={["host", "drain", name, ...words]} />
        <DialogButtons>
          <button type="submit" class="primary" disabled={!vms}>Drain {name}</button>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}

function Outcome({ vm, name, state, host, reason }: DrainedVm) {
  const warning = WARNINGS[state];
  return (
    <li>
      <p>
        {name}
        {reason && (
          <span class="hint">
            <Advice text={capitalised(reason)} vm={vm} />
          </span>
        )}
      </p>
      <span class={`badge ${warning ? "warn" : "good"}`}>
        {warning ?? (state === "moved" ? `Moves to ${cluster.hostName(host)}` : capitalised(state))}
      </span>
    </li>
  );
}

function ResumeDialog(props: MaintenanceProps) {
  const { uuid, name } = props.host;
  return (
    <Dialog title={`Exit maintenance on ${name}?`}>
      <Form
        submit={() => send(request("DELETE /hosts/{uuid}/drain", { uuid }), props, "is out of maintenance")}
      >
        <p>The VMs that the drain has moved come back, and those that it has shut down are started.</p>
        <FoldedCommand words={["host", "resume", name]} />
        <DialogButtons>
          <button type="submit" class="primary" autofocus>Resume {name}</button>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}
