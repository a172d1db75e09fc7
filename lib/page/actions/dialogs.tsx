// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { nameList } from "../../cli/output/human.ts";
import type { MigrationVerdict } from "../../model/api.gen.ts";
import { Runstate } from "../../model/enums.ts";
import { useJson } from "../live/answers.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Note, type Parent } from "../parts/basics.tsx";
import { FoldedCommand, vmWords } from "../parts/command_line.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { DialogButtons, Form } from "../parts/forms.tsx";
import { closeDialog } from "../parts/overlays.tsx";
import { capitalised, stateWord } from "../parts/states.tsx";
import { changeEach, migrationBody, namesOf } from "./requests.ts";
import { pairing, usePairedServers } from "../parts/paired_servers.ts";
import { Offers, take } from "../parts/offers.tsx";
import { useMemoryOverride } from "./memory_override.tsx";
import { advised } from "../parts/advice.tsx";

interface Chosen {
  readonly vms: readonly VmRow[];
}

function Names({ vms }: Chosen) {
  return vms.length > 1 ? <p class="muted">{nameList(vms)}</p> : null;
}

/** Asks whether the user really wants a change. Its button names the VMs. */
export function Confirmation(
  { label, vms, words, isDangerous, confirm, children }: Parent & Chosen & {
    readonly label: string;
    readonly words: readonly string[];
    readonly isDangerous: boolean;
    readonly confirm: () => void;
  },
) {
  const submit = () => {
    closeDialog();
    confirm();
  };
  return (
    <Dialog title={`${label} ${namesOf(vms)}?`}>
      <Form submit={submit}>
        <Names vms={vms} />
        <p>{children}</p>
        <FoldedCommand words={words} />
        <DialogButtons>
          <button type="submit" class={isDangerous ? "danger" : "primary"} autofocus>
            {label} {namesOf(vms)}
          </button>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}

export function moveToPairedServer(vms: readonly VmRow[], server?: string): void {
  take({ label: "Move", may: true, run: () => pairing.value?.move(vms, server) });
}

/** Shows what each host answers to a dry run, the best one first. Several VMs each go to their best host. */
export function MigrateDialog({ vms }: Chosen) {
  const now = (vm: VmRow) => cluster.vms.get(vm.uuid) ?? vm;
  const only = vms.length === 1 && vms[0] ? now(vms[0]) : undefined;
  const override = useMemoryOverride();
  const servers = usePairedServers();
  const { value: verdicts, error } = useJson(
    "POST /vms/{uuid}/runstate/migrate?dry_run=true",
    only && { uuid: only.uuid, body: { ...migrationBody(only, ""), ...override.body } },
  );
  const [picked, pick] = useState<string>();
  const target = verdicts?.find(({ host, fits }) => fits && host === (picked ?? host));
  const lacksMemory = verdicts?.some(({ obstacles }) => obstacles.some(({ code }) => code === "memory")) ??
    false;
  const list = useRef<HTMLFieldSetElement>(null);
  useLayoutEffect(() => list.current?.querySelector<HTMLElement>(":checked")?.focus(), [verdicts]);
  const submit = () => {
    closeDialog();
    changeEach(vms, "POST /vms/{uuid}/runstate/migrate", {
      body: (vm) => ({ ...migrationBody(now(vm), target?.host ?? ""), ...override.body }),
      done: target ? `migrated to ${target.name}` : "migrated",
      parallel: 2,
    });
  };
  return (
    <Dialog title={`Move ${namesOf(vms)}`}>
      <Form submit={submit}>
        <Names vms={vms} />
        <p>
          {only === undefined
            ? "Each one moves to the best other host for it. Running VMs migrate live."
            : `It is on ${cluster.hostName(only.host)}, and ${
              only.runstate === Runstate.running ? "keeps running" : `stays ${stateWord(only.runstate)}`
            } while it moves.`}
        </p>
        {error && <Note tone="bad">{error}</Note>}
        {only && !error && (
          <fieldset class="choices" ref={list}>
            <legend>Target</legend>
            {verdicts === undefined && <p class="muted waiting">Asking the other hosts…</p>}
            {verdicts?.map((verdict, at) => (
              <Verdict
                key={verdict.host}
                {...verdict}
                isBest={at === 0}
                isChosen={verdict === target}
                pick={pick}
              />
            ))}
          </fieldset>
        )}
        {verdicts && !target && <Note tone="warn">No other host can take it now.</Note>}
        {servers.length > 0 && (
          <div class="row">
            <span class="muted">Or out of the cluster:</span>
            <Offers
              offers={servers.map((name) => ({
                label: `To ${name}`,
                may: true,
                run: () => moveToPairedServer(vms, name),
              }))}
            />
          </div>
        )}
        {override.checkbox(!only || lacksMemory)}
        <FoldedCommand
          words={[
            "vm",
            "migrate",
            ...vmWords(vms),
            ...target ? ["--host", target.name] : [],
            ...override.words,
          ]}
        />
        <DialogButtons>
          <button type="submit" class="primary" disabled={only && !target} autofocus={!only}>
            Migrate {target ? `to ${target.name}` : namesOf(vms)}
          </button>
        </DialogButtons>
      </Form>
    </Dialog>
  );
}

function Verdict(
  { host, name, fits, load, obstacles, isBest, isChosen, pick }: MigrationVerdict & {
    readonly isBest: boolean;
    readonly isChosen: boolean;
    readonly pick: (host: string) => void;
  },
) {
  return (
    <label>
      <input type="radio" name="host" disabled={!fits} checked={isChosen} onChange={() => pick(host)} />
      <span>
        <strong>{name}</strong>
        {obstacles.length === 0 && <span class="muted">Its load would be {Math.round(load * 100)} %</span>}
        {obstacles.filter(({ soft }) => fits || !soft).map(({ message }) => (
          <span key={message} class="muted">{advised(capitalised(message))}</span>
        ))}
      </span>
      <span class={`badge ${!fits ? "bad" : obstacles.length > 0 ? "warn" : "good"}`}>
        {!fits ? "Cannot" : obstacles.length > 0 ? "Possible" : isBest ? "Best" : "Fits"}
      </span>
    </label>
  );
}
