// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../../diagnostics/log.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import { mention, msg } from "../../../model/message.ts";
import type { ClusterObjects } from "../../../registry/cluster_objects.ts";
import type { Clock } from "../../../std/clock.ts";
import type { ClusterProblem } from "../../../wire/problem_list.ts";
import { endedMutes, mutedState, withMutes, withoutProblems } from "../model/mutes.ts";
import { ALL_MUTES, type Mute, type MuteOptions, type StoredMutes } from "../schema/mutes.ts";

interface MutesOptions {
  readonly objects: ClusterObjects<StoredMutes | undefined>;
  readonly problems: () => Promise<readonly ClusterProblem[]>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Who mutes. */
export interface Muter {
  readonly name: string;
  /** Set for a user with a scope, who must not keep a critical problem from the administrators. */
  readonly isScoped: boolean;
}

/** Keeps the mutes of the cluster. Only changes need the shared storage. */
export class Mutes {
  readonly #o: MutesOptions;

  constructor(options: MutesOptions) {
    this.#o = options;
  }

  get exist(): boolean {
    return this.#cached.length > 0;
  }

  mark(problems: readonly ClusterProblem[]): readonly ClusterProblem[] {
    return withMutes(problems, this.#cached, this.#o.clock());
  }

  /** Replaces earlier mutes of these problems. @throws VirtxError not_found, denied, conflict */
  async mute({ problems: ids, duration, note = "" }: MuteOptions, by: Muter, mode: Mode): Promise<number> {
    const { problems, clock } = this.#o;
    const open = new Map((await problems()).map((problem) => [problem.id, problem]));
    const chosen = Array.from(new Set(ids), (id) => {
      const problem = open.get(id);
      if (!problem) throw new VirtxError("not_found", msg`There is no open problem "${mention.value(id)}"`);
      if (by.isScoped && problem.severity === "critical") {
        throw new VirtxError("denied", msg`Only users without a scope can mute a critical problem`);
      }
      return mutedState(problem);
    });
    const mute = { until: Math.round(clock()) + 1_000 * duration, by: by.name, note, problems: chosen };
    await this.#change((mutes) => [...withoutProblems(mutes, new Set(ids)), mute], mode);
    return mute.until;
  }

  /** A problem that is not muted is no error. */
  async unmute(ids: readonly string[], mode: Mode): Promise<void> {
    await this.#change((mutes) => withoutProblems(mutes, new Set(ids)), mode);
  }

  /** Deletes the mutes that have ended, so that they stay ended if their problem gets better again. */
  async deleteEnded(problems: readonly ClusterProblem[]): Promise<void> {
    const { clock, log } = this.#o;
    const known = this.#cached;
    const ended = endedMutes(known, problems, clock());
    if (ended.size === 0) return;
    // A mute that another host has just made was not judged.
    const judged = new Set(known.map(({ until }) => until));
    await this.#change(
      (mutes) => mutes.flatMap((mute) => judged.has(mute.until) ? withoutProblems([mute], ended) : mute),
      {},
    );
    log.info("mutes have ended", { problems: [...ended].slice(0, 10).join(", "), count: ended.size });
  }

  get #cached(): readonly Mute[] {
    return this.#o.objects.cachedOf(ALL_MUTES)?.items ?? [];
  }

  async #change(edit: (mutes: readonly Mute[]) => readonly Mute[], mode: Mode): Promise<void> {
    await this.#o.objects.change(ALL_MUTES, (now) => {
      const items = edit(now?.items ?? []);
      return items.length > 0 ? { ...now, name: ALL_MUTES, items } : undefined;
    }, mode);
  }
}
