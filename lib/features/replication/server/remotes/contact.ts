// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fault } from "../../../../diagnostics/health.ts";
import type { Message } from "../../../../model/message.ts";
import type { Remote } from "../../schema/objects.ts";

/** Longer than a restart of virtxd, but short enough to report it again before a restart here ends it. */
const SILENT_MS = 110_000;
/** Longer than a reboot. */
const CRITICAL_MS = 900_000;

/** Notices the remotes that have fallen silent. A single server cannot report its own death. */
export class Contact {
  /** By the ID of the remote: the first of the greetings that have failed since it was last heard. */
  readonly #failures = new Map<string, { readonly since: number; readonly error: Message }>();

  /** @param now monotonic milliseconds */
  constructor(private readonly now: () => number = () => performance.now()) {}

  /** A greeting in either direction counts, since a firewall may let only one side call. */
  heard(id: string): void {
    this.#failures.delete(id);
  }

  failed(id: string, error: Message): void {
    this.#failures.set(id, { since: this.#failures.get(id)?.since ?? this.now(), error });
  }

  /** @param remotes those that this host greets */
  faults(remotes: readonly Pick<Remote, "id" | "name">[]): ReadonlyMap<string, Fault> {
    const faults = new Map<string, Fault>();
    for (const [id, { since, error }] of this.#failures) {
      const name = remotes.find((remote) => remote.id === id)?.name;
      const silentMs = this.now() - since;
      if (name === undefined) this.#failures.delete(id);
      else if (silentMs >= SILENT_MS) {
        faults.set(id, {
          code: "remote_silent",
          subject: `object:remotes/${name}`,
          severity: silentMs >= CRITICAL_MS ? "critical" : "warning",
          reason: error,
        });
      }
    }
    return faults;
  }
}
