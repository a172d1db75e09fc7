// SPDX-License-Identifier: GPL-2.0-or-later
import { Runstate } from "../../model/enums.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { operationTitle } from "./operation_title.ts";
import { Badge, progressText, stateWord, targetText, type Tone } from "./states.tsx";

const TONES: Readonly<Partial<Record<Runstate, Tone>>> = {
  [Runstate.none]: "unknown",
  [Runstate.running]: "good",
  [Runstate.poweroff]: "off",
  [Runstate.paused]: "warn",
  [Runstate.pmsuspended]: "warn",
  [Runstate.crashed]: "bad",
};

/** The state of a VM. One that is not known says what was known last. */
export function VmState(
  { vm: { runstate, lastrunstate, managedsave } }: {
    readonly vm: Pick<VmRow, "runstate" | "lastrunstate" | "managedsave">;
  },
) {
  const was = runstate === Runstate.none && lastrunstate !== runstate
    ? `, was ${stateWord(lastrunstate)}`
    : managedsave
    ? ", saved"
    : "";
  return <Badge tone={TONES[runstate] ?? "busy"} text={stateWord(runstate) + was} />;
}

/** What is being done to a VM, if anything: "Migrate to virt2 42 %". */
export function activityOf(vm: string): string | undefined {
  const operation = cluster.underWay.find((one) => one.vm === vm);
  const awaited = operation?.progress?.waitsfor;
  if (awaited) return `${operationTitle(operation)}: waits for ${awaited}`;
  return operation && operationTitle(operation) + targetText(operation) + progressText(operation);
}
