// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fault, Health } from "../../diagnostics/health.ts";
import type { ProblemCode } from "../../model/problem_codes.ts";
import { msg } from "../../model/message.ts";

/** The most VMs with a problem of one code that a host names. It can only report so many in all. */
export const NAMED_MAX = 1_000;

/** Reports scheduled work that does not happen, which may concern all VMs of a host at once. */
export class GapReports {
  readonly #reported = new Map<ProblemCode, ReadonlySet<string>>();

  constructor(private readonly health: Health | undefined) {}

  /** Replaces the faults of a code. @param faults by any key that stays the same */
  replace(code: ProblemCode, faults: ReadonlyMap<string, Fault>): void {
    const { health } = this;
    const all = [...faults];
    const named = new Map(all.slice(0, NAMED_MAX));
    if (all.length > NAMED_MAX) {
      const reason = msg`${all.length - NAMED_MAX} more than are listed, such as: ${
        all[NAMED_MAX]?.[1].reason
      }`;
      const objects = [...new Set(all.slice(NAMED_MAX).flatMap(([, fault]) => fault.objects ?? []))];
      const causes = all.slice(NAMED_MAX).map(([key, { reason }]) => ({ key, reason }));
      named.set("more", { code, ...objects.length > 0 && { objects }, reason, causes });
    }
    for (const key of this.#reported.get(code) ?? []) if (!named.has(key)) health?.clear(`${code} ${key}`);
    for (const [key, fault] of named) health?.report(`${code} ${key}`, fault);
    this.#reported.set(code, new Set(named.keys()));
  }
}
