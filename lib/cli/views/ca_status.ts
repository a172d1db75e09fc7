// SPDX-License-Identifier: GPL-2.0-or-later
import type { CaStatus } from "../../model/api.gen.ts";
import { dayOf } from "../../std/clock.ts";
import type { Context } from "../core/command.ts";
import { type DetailLine, renderDetails } from "../output/details.ts";
import { counted, instantOrNull } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";

/** The lines that `ca status` and `cluster status` share. */
export function caLines({ holders, expires, nextexpiry, backup }: CaStatus, now: number): DetailLine[] {
  const left = (end: number) =>
    end <= now ? "expired" : `${counted(Math.ceil((end - now) / 86_400_000), "day")} left`;
  const names = holders.map(({ name, state }) => state === "ready" ? name : `${name} (${state})`);
  const made = backup ? dayOf(backup.made) + (backup.current ? "" : ", outdated") : "none on record";
  return [
    [
      "CA holders",
      sanitize(names.join(", ")) || "unknown",
      holders.some(({ state }) => state !== "ready") ? "yellow" : undefined,
    ],
    [
      "Certificates",
      `CA: ${left(expires)}; hosts: ${left(nextexpiry.expires)} on ${sanitize(nextexpiry.host)}`,
    ],
    ["CA backup", made, backup?.current ? undefined : "yellow"],
  ];
}

export function caRecord({ expires, nextexpiry, backup, ...rest }: CaStatus): Record<string, unknown> {
  return {
    ...rest,
    expires: instantOrNull(expires),
    nextexpiry: { ...nextexpiry, expires: instantOrNull(nextexpiry.expires) },
    backup: backup ? { ...backup, made: instantOrNull(backup.made) } : null,
  };
}

export async function printCa(context: Context, status: CaStatus): Promise<void> {
  const lines: DetailLine[] = [
    ["Selection", sanitize(status.mode)],
    ...caLines(status, context.now()),
    ...status.problems.map(({ severity, reason, remedy }): DetailLine => {
      const text = sanitize(`${reason}. ${remedy}`);
      return severity === "info" ? ["Advice", text] : ["Problem", text, "red"];
    }),
  ];
  const render = () => renderDetails([{ lines }], context.out.colours);
  await context.printer.one({ name: () => "ca", record: caRecord }, status, render);
}
