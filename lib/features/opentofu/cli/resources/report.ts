// SPDX-License-Identifier: GPL-2.0-or-later
import { shortFailure } from "../../../../cli/core/failure.ts";
import { type FieldIssue, VirtxError } from "../../../../model/error.ts";
import { type Diagnostic, Severity } from "../protocol/messages.ts";
import type { Values } from "../protocol/values.ts";
import { type Block, type Path, pathMessage, pathOfField, pathText } from "../schema/block.ts";
import { secretsIn } from "../schema/inspect.ts";

/** The errors and warnings of one call. The client prints and logs them, so they never have a secret. */
export class Report {
  readonly diagnostics: Diagnostic[] = [];
  /** Says what failed: `Cannot create vm "web1"`. */
  summary = "Invalid configuration";
  readonly #block: Block;
  readonly #secrets: readonly string[];

  /** @param values all that the call has brought */
  constructor(block: Block, values: readonly (Values | null)[] = []) {
    this.#block = block;
    this.#secrets = values.flatMap((one) => one ? secretsIn(block, one) : []);
  }

  get hasErrors(): boolean {
    return this.diagnostics.some(({ severity }) => severity === Severity.error);
  }

  /** @param message continues the attribute's name: "must be a whole number" */
  refuse(path: Path, message: string): void {
    this.#add(Severity.error, this.summary, `${pathText(path)} ${message}`.trim(), path);
  }

  warn(summary: string, detail: string): void {
    this.#add(Severity.warning, summary, detail, []);
  }

  /** Reports a failure, at the attributes that it names. */
  fail(error: unknown): void {
    const issues = error instanceof VirtxError ? error.issues : [];
    if (issues.length === 0) this.refuse([], shortFailure(error));
    for (const issue of issues) this.#refuseField(issue);
  }

  /** Runs a task. Returns undefined if it has failed. */
  async attempt<T>(task: () => Promise<T>): Promise<T | undefined> {
    try {
      return await task();
    } catch (error) {
      this.fail(error);
    }
  }

  masked(text: string): string {
    return this.#secrets.reduce((rest, secret) => rest.replaceAll(secret, "(sensitive value)"), text);
  }

  #refuseField({ field, message }: FieldIssue): void {
    const path = pathOfField(this.#block, field);
    this.refuse(path, path.length === 0 ? `${field} ${message}` : message);
  }

  #add(severity: Diagnostic["severity"], summary: string, detail: string, path: Path): void {
    this.diagnostics.push({
      severity,
      summary,
      detail: this.masked(detail),
      ...path.length > 0 && { path: pathMessage(path) },
    });
  }
}

/** Apply begins a warning with `vm/web1: `. */
export function withoutSubject(warning: string): string {
  return warning.replace(/^[\w-]+\/\S+: /, "");
}
