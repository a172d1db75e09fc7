// SPDX-License-Identifier: GPL-2.0-or-later
import { effectsIn } from "../../http/effects.ts";
import { type Effect, EffectList } from "../../model/effect.ts";
import { answerListeners } from "./api.ts";
import type { Call, PlannedCall } from "./calls.ts";

/** Runs the dry runs of a preview, and returns their effects with its result. */
export async function withEffects<T>(
  signal: AbortSignal,
  preview: (signal: AbortSignal) => Promise<T>,
): Promise<{ readonly result: T; readonly effects: readonly Effect[] }> {
  const effects = new EffectList();
  // All dry runs of a preview share its signal, so no form has to pass their effects on.
  answerListeners.set(signal, (headers) => effects.add(effectsIn(headers)));
  return { result: await preview(signal), effects: effects.items };
}

/**
 * For a change that can leave VMs unprotected. The page's requests accept losses, so its form must not send
 * it before the dry run has shown them.
 */
export function shownFirst<Result>({ check, send }: Call<Result>): PlannedCall<Result> {
  return { preview: async (signal) => ({ steps: [], warnings: await check?.(signal) ?? [], send }) };
}
