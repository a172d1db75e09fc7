// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { ToldStorage } from "../../model/storage/told_storage.ts";

/** Reports hosts that use a different storage than this one. */
export class StorageComparison {
  readonly #health: Health;
  readonly #log: Logger;
  /** The hosts with a different storage. */
  #differing: readonly string[] = [];

  constructor(health: Health, log: Logger) {
    this.#health = health;
    this.#log = log;
  }

  /** @param here this host. Its id is undefined until it is known. @param others the active hosts */
  compare(
    here: { readonly host: string; readonly id: string | undefined },
    others: readonly ToldStorage[],
  ): void {
    const differing = here.id === undefined ? [] : others.filter(({ id }) => id !== here.id);
    for (const { host, id } of differing) {
      const reason =
        `hosts ${here.host} and ${host} have different storage at /vms (${here.id} and ${id}): ` +
        "on one of them another one is mounted, or none";
      if (this.#health.report(causeOf(host), { code: "storage_mismatch", subject: "cluster", reason })) {
        this.#log.error("another host has different storage", { host, id, here: here.id });
      }
    }
    const names = differing.map(({ host }) => host);
    for (const host of this.#differing) if (!names.includes(host)) this.#health.clear(causeOf(host));
    this.#differing = names;
  }
}

function causeOf(host: string): string {
  return `storage of ${host}`;
}
