// SPDX-License-Identifier: GPL-2.0-or-later
/** Which commit the executable in dist/ was built from, so that a test run knows what it tests. */
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { git, readWorkTree } from "../git.ts";
import type { Form } from "./form.ts";

const FILE = "dist/provenance.json";

/** What the executable is made from. */
const INPUTS: readonly string[] = [
  "deno.json",
  "deno.lock",
  "main.ts",
  "lib",
  "scripts/build",
  "scripts/build.ts",
];

/**
 * Runs a build, and records its commit. Nothing is recorded if a file is not committed.
 * @param build returns the form that it has made
 */
export async function withProvenance(root: string, build: () => Promise<Form>): Promise<Form> {
  await unlessMissing(Deno.remove(`${root}/${FILE}`));
  const commit = await cleanCommit(root);
  const form = await build();
  if (commit !== undefined && await cleanCommit(root) === commit) {
    await Deno.writeTextFile(`${root}/${FILE}`, `${JSON.stringify({ commit, form })}\n`);
  }
  return form;
}

/** The form of the built executable, or undefined unless a build of this commit would give the same one. */
export async function formBuiltFrom(root: string, commit: string): Promise<Form | undefined> {
  const text = await unlessMissing(Deno.readTextFile(`${root}/${FILE}`));
  if (text === undefined) return undefined;
  const built: { readonly commit: string; readonly form: Form } = JSON.parse(text);
  const changed = await git(["diff", "--name-only", built.commit, commit, "--", ...INPUTS], root).catch(() =>
    undefined
  );
  return changed?.length === 0 ? built.form : undefined;
}

async function cleanCommit(root: string): Promise<string | undefined> {
  const tree = await readWorkTree(root);
  return tree?.uncommitted.length === 0 ? tree.commit : undefined;
}
