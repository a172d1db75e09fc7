// SPDX-License-Identifier: GPL-2.0-or-later
import { parseArgs } from "node:util";
import { findDenort } from "./denort.ts";

export type Form = "compiled" | "self-extracting";

/** The form of the executable to build. */
export interface FormChoice {
  readonly form: Form;
  /** Whether the self-extracting form will do if this one fails. */
  readonly mayFallBack?: boolean;
  /** Why `auto` could not choose the compiled form. */
  readonly fallback?: string;
}

/**
 * Chooses by `--form`, else by VIRTX_BUILD_FORM, which also reaches the builds of other tasks.
 * @throws Error if the form is unknown or cannot be built here
 */
export async function chooseForm(args: string[], env: Pick<Deno.Env, "get">): Promise<FormChoice> {
  const { values } = parseArgs({ args, options: { form: { type: "string" } } });
  const form = values.form ?? (env.get("VIRTX_BUILD_FORM") || "auto");
  if (form === "self-extracting") return { form };
  if (form !== "compiled" && form !== "auto") {
    throw new Error(`Unknown form "${form}": use compiled, self-extracting or auto`);
  }
  const denort = await findDenort(env);
  if (denort.usable) return { form: "compiled", mayFallBack: form === "auto" };
  if (form === "compiled") throw new Error(`Cannot build the compiled form: ${denort.why}`);
  return { form: "self-extracting", fallback: denort.why };
}
