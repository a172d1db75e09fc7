// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../diagnostics/health.ts";
import { msg } from "../model/message.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Definition } from "./definition.ts";

/** The condition's name in {@link Health}. */
const CAUSE = "definitions";
/** How many VMs the condition names. The others are only counted. */
const NAMED_MAX = 5;

/** Reports definitions that cannot be parsed, until they can be or are gone. */
export class FlawedDefinitions {
  readonly #health: Health;
  readonly #log: Logger;
  /** By the VM's UUID. */
  readonly #flawed = new Map<string, { readonly name: string; readonly flaw: string }>();

  constructor(health: Health, log: Logger) {
    this.#health = health;
    this.#log = log;
  }

  /** Updates the report with a VM's definition, or undefined if the VM is gone. */
  note(uuid: string, definition: Definition | undefined): void {
    const before = this.#flawed.get(uuid);
    const flaw = definition?.flaw;
    if (before?.flaw === flaw) return;
    if (definition === undefined || flaw === undefined) {
      this.#flawed.delete(uuid);
      this.#log.info("a definition that could not be read is readable or gone", { vm: uuid });
    } else {
      this.#flawed.set(uuid, { name: definition.summary.name, flaw });
      this.#log.warn("cannot read a definition", { vm: uuid, name: definition.summary.name, reason: flaw });
    }
    this.#report();
  }

  #report(): void {
    const all = [...this.#flawed].map(([uuid, { name, flaw }]) => `VM "${name}" (${uuid}): ${flaw}`);
    if (all.length === 0) return void this.#health.clear(CAUSE);
    const more = all.length > NAMED_MAX ? msg`; and those of ${all.length - NAMED_MAX} more VMs` : "";
    const reason = msg`definitions cannot be read: ${all.slice(0, NAMED_MAX).join("; ")}${more}`;
    const causes = Array.from(
      this.#flawed,
      ([key, { name, flaw }]) => ({
        key,
        reason: msg`the definition of VM "${name}" cannot be read: ${flaw}`,
      }),
    );
    this.#health.report(CAUSE, { code: "definition_unreadable", reason, causes });
  }
}
