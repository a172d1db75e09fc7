// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname } from "node:path";
import { unlessMissing } from "../../lib/posix/unless_missing.ts";

/** The files that have passed in a run which takes hours, so that it can go on after an interruption. */
export class PassedParts {
  private constructor(
    private readonly file: string,
    private readonly commit: string,
    /** When and at which commit each part has passed. */
    private readonly earlier: ReadonlyMap<string, string>,
  ) {}

  /** @param o.resumes whether what has passed before still counts */
  static async open(
    file: string,
    o: { readonly commit: string; readonly resumes: boolean },
  ): Promise<PassedParts> {
    const text = o.resumes && await unlessMissing(Deno.readTextFile(file)) || "";
    await Deno.mkdir(dirname(file), { recursive: true });
    await Deno.writeTextFile(file, text);
    const lines = text.matchAll(/^(.+)\t(.+)$/gm);
    return new PassedParts(file, o.commit, new Map(lines.map(([, part = "", when = ""]) => [part, when])));
  }

  /** When a part has passed before this run, in words. Undefined if it has to run. */
  before(part: string): string | undefined {
    return this.earlier.get(part);
  }

  async add(part: string): Promise<void> {
    const day = new Date().toISOString().slice(0, 10);
    await Deno.writeTextFile(this.file, `${part}\ton ${day} at ${this.commit}\n`, { append: true });
  }
}
