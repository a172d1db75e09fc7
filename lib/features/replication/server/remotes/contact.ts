// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fault } from "../../../../diagnostics/health.ts";
import { type Message, msg } from "../../../../model/message.ts";
import { tooOldError } from "../../../../peers/other_clusters.ts";
import { isSupported } from "../../model/version_gate.ts";
import type { Remote } from "../../schema/objects.ts";

/** Longer than a restart of virtxd, but short enough to report it again before a restart here ends it. */
const SILENT_MS = 110_000;
/** Longer than a reboot. */
const CRITICAL_MS = 900_000;

/** Notices the remotes that are too old or silent. A single server cannot report its own death. */
export class Contact {
  /** By the ID of the remote: the first of the greetings that have failed since it was last heard. */
  readonly #failures = new Map<string, { readonly since: number; readonly error: Message }>();
  /** By the ID of the remote: what its last greeting has said of its version, and when. */
  readonly #versions = new Map<string, { readonly isSupported: boolean; readonly at: number }>();

  /** @param now monotonic milliseconds */
  constructor(private readonly now: () => number = () => performance.now()) {}

  /** A greeting in either direction counts, since a firewall may let only one side call. */
  heard(id: string, capabilities: readonly string[] | undefined): void {
    this.#failures.delete(id);
    this.#versions.set(id, { isSupported: isSupported(capabilities), at: this.now() });
  }

  /** Whether the remote has at least the previous release. Undefined if no greeting is that recent. */
  isSupported(id: string, maxAgeMs: number = Infinity): boolean | undefined {
    const known = this.#versions.get(id);
    return known && this.now() - known.at <= maxAgeMs ? known.isSupported : undefined;
  }

  failed(id: string, error: Message): void {
    this.#failures.set(id, { since: this.#failures.get(id)?.since ?? this.now(), error });
  }

  /** @param remotes those that this host greets */
  faults(remotes: readonly Pick<Remote, "id" | "name">[]): ReadonlyMap<string, Fault> {
    const faults = new Map<string, Fault>();
    for (const { id, name } of remotes.filter(({ id }) => this.isSupported(id) === false)) {
      faults.set(id, {
        code: "remote_silent",
        subject: `object:remotes/${name}`,
        reason: tooOldError(msg`remote "${name}"`).detail,
        remedy: msg`Upgrade the remote. Replication then goes on by itself`,
      });
    }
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
