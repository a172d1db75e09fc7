// SPDX-License-Identifier: GPL-2.0-or-later
import project from "../../deno.json" with { type: "json" };
import { formBuiltFrom } from "../build/provenance.ts";
import { readWorkTree, type WorkTree } from "../git.ts";
import type { Outcome } from "./outcome.ts";
import type { Part } from "./parts.ts";
import { addPasses, PASS_TABLE } from "./pass_table.ts";
import { narrowingVariable } from "./repeat.ts";
import { isPlatformTest } from "./tiers.ts";

/** Enters the passes of platforms in the table, if they prove something about a commit. */
export class PassRecorder {
  readonly #root: string;
  readonly #env: Readonly<Record<string, string>>;
  readonly #atStart: WorkTree | undefined;
  readonly #notes = new Set<string>();

  private constructor(root: string, env: Readonly<Record<string, string>>, atStart: WorkTree | undefined) {
    this.#root = root;
    this.#env = env;
    this.#atStart = atStart;
  }

  /** @param env the environment of the tests */
  static async start(root: string, env: Readonly<Record<string, string>>): Promise<PassRecorder> {
    return new PassRecorder(root, env, await readWorkTree(root));
  }

  /** What was entered, or why not. */
  get notes(): readonly string[] {
    return [...this.#notes];
  }

  /** Takes the outcome of a part's first attempt. */
  async add({ files, stack }: Pick<Part, "files" | "stack">, outcome: Outcome): Promise<void> {
    const listed = stack === undefined ? files.filter(isPlatformTest) : [];
    if (listed.length === 0 || outcome.failed > 0 || outcome.passed === 0) return;
    const tested = await this.#whatWasTested();
    if (typeof tested === "string") {
      this.#notes.add(`Passes were not entered in ${PASS_TABLE}, because ${tested}.`);
      return;
    }
    const skipped = outcome.skipped?.length ?? 0;
    const passes = listed.map((file) => ({ file, version: project.version, ...tested, skipped }));
    await addPasses(`${this.#root}/${PASS_TABLE}`, passes);
    this.#notes.add(`Passes were entered in ${PASS_TABLE}. Commit it.`);
  }

  /** Returns a reason instead if that is not a commit. */
  async #whatWasTested(): Promise<{ readonly commit: string; readonly form: string } | string> {
    const narrowing = narrowingVariable(this.#env);
    if (narrowing !== undefined) return `${narrowing} changes what the tests do`;
    const now = await readWorkTree(this.#root);
    if (this.#atStart === undefined || now === undefined) return "this is not a git clone";
    const [uncommitted] = [...this.#atStart.uncommitted, ...now.uncommitted];
    if (uncommitted !== undefined) return `${uncommitted} is not committed`;
    if (now.commit !== this.#atStart.commit) return "the commit has changed during the run";
    const form = await formBuiltFrom(this.#root, now.commit);
    return form === undefined
      ? "the executable was not built from this commit"
      : { commit: now.commit, form };
  }
}
