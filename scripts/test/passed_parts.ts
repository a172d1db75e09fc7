// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { must } from "../command.ts";

/** The commit, with a digest of uncommitted changes if there are any. Without git it matches no other run. */
export async function sourceVersion(root: string): Promise<string> {
  const git = (args: readonly string[], stdin = ""): Promise<string> =>
    must(["git", "-C", root, "-c", "core.quotePath=false", ...args], { stdin });
  try {
    const commit = (await git(["rev-parse", "--short=12", "HEAD"])).trim();
    const untracked = await git(["ls-files", "--others", "--exclude-standard"]);
    const changes = await git(["diff", "--binary", "HEAD"]) + untracked +
      await git(["hash-object", "--stdin-paths"], untracked);
    return changes === ""
      ? commit
      : `${commit}+${createHash("sha256").update(changes).digest("hex").slice(0, 12)}`;
  } catch {
    return crypto.randomUUID();
  }
}

/** The files that have passed in a run which takes hours, so that it can go on after an interruption. */
export class PassedParts {
  private constructor(
    private readonly file: string,
    private readonly commit: string,
    /** When and at which commit each part has passed. */
    private readonly earlier: ReadonlyMap<string, string>,
  ) {}

  /** @param o.resumes whether earlier passes of the same commit still count */
  static async open(
    file: string,
    o: { readonly commit: string; readonly resumes: boolean },
  ): Promise<PassedParts> {
    const text = o.resumes && await unlessMissing(Deno.readTextFile(file)) || "";
    await Deno.mkdir(dirname(file), { recursive: true });
    await Deno.writeTextFile(file, text);
    const lines = text.matchAll(/^(.+)\t(.+)$/gm).filter(([line]) => line.endsWith(` at ${o.commit}`));
    return new PassedParts(file, o.commit, new Map(lines.map(([, part = "", when = ""]) => [part, when])));
  }

  /** When a part has passed before this run, in words. Undefined if it has to run. */
  before(part: string): string | undefined {
    return this.earlier.get(part);
  }

  async add(part: string): Promise<void> {
    if (this.earlier.has(part)) return;
    const day = new Date().toISOString().slice(0, 10);
    await Deno.writeTextFile(this.file, `${part}\ton ${day} at ${this.commit}\n`, { append: true });
  }
}
