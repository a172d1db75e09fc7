// SPDX-License-Identifier: GPL-2.0-or-later
/** What the first screen needs of "Get started". The rest is in checklist_steps.tsx, and loaded on demand. */
import { useState } from "preact/hooks";
import { useAnswer } from "../live/answers.ts";
import { changesMade } from "../live/listed.ts";
import { useObserved } from "../live/observable.ts";
import { cluster } from "../live/store.ts";
import type { WebFeature } from "../parts/feature.ts";
import { lazy } from "../parts/lazy.tsx";
import type { FirstSteps } from "./checklist_steps.tsx";

/** The key in localStorage. The choice is per browser. */
const HIDDEN = "checklist-hidden";
const REFRESH_MS = 60_000;

const details = (): Promise<typeof import("./home_details.ts")> => import("./home_details.ts");

export const Checklist = lazy(async () => (await details()).Checklist);

/** Undefined until it is known. */
export function useFirstSteps(features: readonly WebFeature[]): FirstSteps | undefined {
  const [isHidden, setHidden] = useState(() => localStorage.getItem(HIDDEN) !== null);
  const isWanted = cluster.may("admin") && !isHidden;
  const changes = useObserved(changesMade);
  const { value: steps, error } = useAnswer(
    isWanted ? [changes, cluster.vms.size > 0] : undefined,
    async (signal) => await (await details()).checkSteps(features, signal),
    { everyMs: REFRESH_MS },
  );
  const hide = (): void => {
    localStorage.setItem(HIDDEN, "1");
    setHidden(true);
  };
  return !isWanted || error ? { steps: [], hide } : steps && { steps, hide };
}
