// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { cluster } from "../live/store.ts";
import { Check } from "../parts/forms.tsx";

/** An administrator's choice to use hosts that lack the memory. */
interface MemoryOverride {
  /** For the request, and for its command line. */
  readonly body: { readonly ignore_memory?: true };
  readonly words: readonly string[];
  /** @param isRelevant whether something may be refused for lack of memory */
  checkbox(isRelevant: boolean): JSX.Element | false;
}

export function useMemoryOverride(): MemoryOverride {
  const [isOn, set] = useState(false);
  return {
    body: isOn ? { ignore_memory: true } : {},
    words: isOn ? ["--ignore-memory"] : [],
    checkbox: (isRelevant) =>
      (isOn || isRelevant) && cluster.may("admin") && (
        <Check value={isOn} set={set}>Ignore memory limits. A host that runs out may kill guests.</Check>
      ),
  };
}
