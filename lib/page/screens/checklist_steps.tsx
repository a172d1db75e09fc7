// SPDX-License-Identifier: GPL-2.0-or-later
/** "Get started": the steps from a first login to a protected site, each with what is really in place. */
import type { JSX } from "preact";
import { counted } from "../../cli/output/human.ts";
import { ask } from "../live/api.ts";
import { cluster } from "../live/store.ts";
import { advised } from "../parts/advice.tsx";
import { Card } from "../parts/basics.tsx";
import { FIRST_STEPS, type FirstStep, type StepState, type WebFeature } from "../parts/feature.ts";
import { loadStyles } from "../parts/lazy.tsx";
import { isOffered, take } from "../parts/offers.tsx";
import { Badge } from "../parts/states.tsx";
import { FIRST_VM } from "./first_vm.ts";

interface CheckedStep extends Pick<FirstStep, "id" | "title">, StepState {}

/** What an administrator has to set up, and a function that hides the list for good. */
export interface FirstSteps {
  /** Empty if all are done, and for other users. */
  readonly steps: readonly CheckedStep[];
  readonly hide: () => void;
}

const CLUSTER_BACKUP: FirstStep = {
  id: "keys",
  title: "Save the cluster's keys",
  async check(signal) {
    const isDone = (await ask("GET /cluster/ca", { signal })).backup !== undefined;
    const text = isDone
      ? "They are saved. Keep the file on another machine."
      : "The keys never reach a browser, so root saves them on a host that holds them (see virtx ca status). " +
        "Keep the file on another machine.";
    return { isDone, text, link: ["Read how", "/manual/cluster/disaster-recovery"] };
  },
};

function firstVm(features: readonly WebFeature[]): FirstStep {
  const { size } = cluster.vms;
  const text = size > 0 ? `You have ${counted(size, "VM")}.` : FIRST_VM.text;
  const offers = features.flatMap(({ newVmOffers = [] }) => newVmOffers);
  return {
    id: "vm",
    title: FIRST_VM.title,
    check: () => Promise.resolve({ isDone: size > 0, text, offers }),
  };
}

/** Empty once all are done. A step that the cluster cannot tell about is left out. */
export async function checkSteps(
  features: readonly WebFeature[],
  signal: AbortSignal,
): Promise<readonly CheckedStep[]> {
  const [ofFeatures] = await Promise.all([
    Promise.all(features.map(async ({ load }) => (await load?.())?.firstSteps ?? [])),
    loadStyles("others.css"),
    loadStyles("objects.css"),
  ]);
  const all = [firstVm(features), CLUSTER_BACKUP, ...ofFeatures.flat()]
    .sort((a, b) => FIRST_STEPS.indexOf(a.id) - FIRST_STEPS.indexOf(b.id));
  const checked = await Promise.all(all.map(async ({ id, title, check }) => {
    const state = await check(signal).catch(() => undefined);
    return state ? [{ id, title, ...state }] : [];
  }));
  return checked.flat().every(({ isDone }) => isDone) ? [] : checked.flat();
}

export function Checklist({ steps, hide }: FirstSteps): JSX.Element {
  const next = steps.find(({ isDone }) => !isDone);
  const done = steps.filter(({ isDone }) => isDone).length;
  return (
    <Card
      title="Get started"
      more={
        <div class="row">
          <span class="muted">{done} of {steps.length} done</span>
          <button type="button" class="link" onClick={hide}>Hide this list</button>
        </div>
      }
    >
      <ol class="lines checklist">
        {steps.map((step) => (
          <li key={step.id} class={step.isDone ? "done" : ""}>
            <p>
              <strong>{step.title}</strong>
              <span class="hint">{advised(step.text)}</span>
            </p>
            {step.isDone ? <Badge tone="good" text="Done" /> : <Actions step={step} isNext={step === next} />}
          </li>
        ))}
      </ol>
    </Card>
  );
}

function Actions(
  { step: { offers = [], link }, isNext }: { readonly step: StepState; readonly isNext: boolean },
): JSX.Element {
  return (
    <div class="row">
      {offers.filter(isOffered).map((offer, at) => (
        <button
          key={offer.label}
          type="button"
          class={isNext && at === 0 ? "primary" : ""}
          onClick={() => take(offer)}
        >
          {offer.label}
        </button>
      ))}
      {link && (
        <a class="button" href={link[1]} target={link[1].startsWith("/ui/") ? undefined : "_blank"}>
          {link[0]}
        </a>
      )}
    </div>
  );
}
