// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { useAnswer } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { cluster } from "../live/store.ts";
import { Card } from "../parts/basics.tsx";
import type { FirstStep } from "../parts/feature.ts";
import { type Offer, Offers } from "../parts/offers.tsx";
import { Badge } from "../parts/states.tsx";
import { FIRST_VM } from "./home_parts.tsx";
import { advised } from "../parts/advice.tsx";

/** The key in localStorage. The choice is per browser. */
const HIDDEN = "checklist-hidden";
const REFRESH_MS = 30_000;

const CLUSTER_BACKUP: FirstStep = {
  title: "Save the cluster's keys",
  text:
    "The keys never reach a browser, so root saves them on a host that holds them (see virtx ca status). " +
    "Keep the file on another machine.",
  link: ["Read how", "/manual/cluster/disaster-recovery"],
  isDone: async (signal) => (await ask("GET /cluster/ca", { signal })).backup !== undefined,
};

interface Step extends Pick<FirstStep, "title" | "text"> {
  readonly isDone: boolean;
  readonly action: ComponentChildren;
}

/** What an administrator has to set up, and a function that hides the list for good. */
interface FirstSteps {
  /** Empty if all are done, and for other users. */
  readonly steps: readonly Step[];
  readonly hide: () => void;
}

/** Undefined until it is known. A step that the cluster cannot tell about is left out. */
export function useFirstSteps(
  ofFeatures: readonly FirstStep[],
  offers: readonly Offer[],
): FirstSteps | undefined {
  const [isHidden, setHidden] = useState(() => localStorage.getItem(HIDDEN) !== null);
  const isWanted = cluster.may("admin") && !isHidden;
  const asked = [...ofFeatures, CLUSTER_BACKUP];
  const { value: done } = useAnswer(
    isWanted ? HIDDEN : undefined,
    (signal) => Promise.all(asked.map(({ isDone }) => isDone(signal).catch(() => undefined))),
    { everyMs: REFRESH_MS },
  );
  const hide = (): void => {
    localStorage.setItem(HIDDEN, "1");
    setHidden(true);
  };
  if (!isWanted) return { steps: [], hide };
  if (done === undefined) return undefined;
  const steps: readonly Step[] = [
    { ...FIRST_VM, isDone: cluster.vms.size > 0, action: <Offers offers={offers} /> },
    ...asked.flatMap(({ title, text, link: [label, path] }, at) => {
      const isDone = done[at];
      const action = (
        <a class="button" href={path} target={path.startsWith("/ui/") ? undefined : "_blank"}>{label}</a>
      );
      return isDone === undefined ? [] : { title, text, isDone, action };
    }),
  ];
  return { steps: steps.every(({ isDone }) => isDone) ? [] : steps, hide };
}

/** The checklist of a new cluster. */
export function Checklist({ steps, hide }: FirstSteps): JSX.Element {
  return (
    <Card
      title="Get started"
      more={<button type="button" class="link" onClick={hide}>Hide this list</button>}
    >
      <ul class="lines">
        {steps.map(({ title, text, isDone, action }) => (
          <li key={title}>
            <p>
              <strong>{title}</strong>
              {!isDone && (
                <span class="hint">
                  {advised(text)}
                </span>
              )}
            </p>
            {isDone ? <Badge tone="good" text="Done" /> : action}
          </li>
        ))}
      </ul>
    </Card>
  );
}
