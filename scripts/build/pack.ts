// SPDX-License-Identifier: GPL-2.0-or-later
import { stripVTControlCharacters } from "node:util";
import { errorMessage } from "../../lib/model/error.ts";
import { ROOT } from "../paths.ts";
import type { Progress } from "../progress.ts";
import { compile } from "./compile.ts";
import type { Form, FormChoice } from "./form.ts";
import { replaceFile } from "./replace_file.ts";
import { RUNTIME_FLAGS } from "./runtime_flags.ts";
import { assemble } from "./self_extracting.ts";
import { tryDaemon, tryProgram } from "./smoke_test.ts";

/** The bundled program, which both forms are made from. */
export const BUNDLE = `${ROOT}/dist/bundle`;

/**
 * Packs {@link BUNDLE} into an executable, and keeps that only if it passes the smoke test. Where the choice
 * allows it, a compiled form that cannot be made or does not work gives way to the self-extracting one.
 * @param env the environment of `deno compile`
 * @returns the form that it has
 */
export async function pack(
  choice: FormChoice,
  output: string,
  progress: Progress,
  env: Readonly<Record<string, string>> = Deno.env.toObject(),
): Promise<Form> {
  if (choice.fallback !== undefined) {
    progress.note(`  NOTE: building the self-extracting form, because ${choice.fallback}.`);
  }
  try {
    await replaceFile(output, async (untried) => {
      if (choice.form === "compiled") {
        await progress.step("deno compile", () => compile(BUNDLE, untried, env));
      } else await progress.step("pack the runtime and the program", () => selfExtracting(untried));
      await smokeTest(untried, progress);
    });
    return choice.form;
  } catch (error) {
    if (!choice.mayFallBack) throw error;
    const why = stripVTControlCharacters(errorMessage(error)).trim().replaceAll(/\s*\n\s*/g, "; ");
    const fallback = `the compiled form failed (${why})`;
    return await pack({ form: "self-extracting", fallback }, output, progress);
  }
}

async function selfExtracting(output: string): Promise<void> {
  using bundle = await Deno.open(BUNDLE);
  await bundle.lock(true); // tests pack it side by side, and share the compressed runtime
  await assemble({
    runtime: Deno.execPath(),
    packedRuntime: `${ROOT}/dist/deno-${Deno.version.deno}-${Deno.build.target}.gz`,
    program: BUNDLE,
    flags: RUNTIME_FLAGS,
    output,
  });
}

async function smokeTest(executable: string, progress: Progress): Promise<void> {
  await progress.step("try a Worker, an embedded file, re-execution and virtx", () => tryProgram(executable));
  const obstacle = await progress.step(
    "try the daemon on libvirt's test driver",
    () => tryDaemon(executable),
  );
  if (obstacle !== undefined) progress.note(`  WARNING: the daemon was NOT tried: ${obstacle}.`);
}
