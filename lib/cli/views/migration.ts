// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../../client/resolve.ts";
import { migrationStateWord } from "../../client/words.ts";
import type { MigrationVerdict } from "../../model/api.gen.ts";
import { MigrationState } from "../../model/enums.ts";
import type { MigrationInfo } from "../../model/vm.ts";
import type { Context } from "../core/command.ts";
import { type DetailLine, renderDetails } from "../output/details.ts";
import { amount, instant, instantOrNull, percent, span } from "../output/human.ts";
import type { View } from "../output/printer.ts";

/** Prints the current or the last migration of a VM. */
export async function printMigration(
  { printer, out }: Context,
  vm: Named,
  migration: MigrationInfo,
  hostName: (uuid: string) => string,
): Promise<void> {
  const { state, progress, source, target, ts, te, reason } = migration;
  const word = migrationStateWord(state);
  const hostOrNull = (uuid: string) => uuid === "" ? null : hostName(uuid);
  const view = {
    name: () => vm.name,
    record: () => ({
      uuid: vm.uuid,
      name: vm.name,
      state: word,
      progress,
      source: hostOrNull(source),
      target: hostOrNull(target),
      started: instantOrNull(ts),
      ended: instantOrNull(te),
      reason,
    }),
  };
  await printer.one(view, migration, () => {
    if (state === MigrationState.none) return `${vm.name} has not been migrated.\n`;
    const { total, remaining, transferred, rate, downtime, timeleft, throttle } = progress;
    const style = state === MigrationState.failed
      ? "red"
      : state === MigrationState.completed
      ? "green"
      : "yellow";
    const lines: readonly DetailLine[] = [
      ["VM", vm.name],
      ["State", word, style],
      ["From", hostName(source)],
      ["To", hostName(target)],
      ["Started", instant(ts)],
      ...te > 0
        ? [["Took", span(te - ts)] as const]
        : [["Time left", timeleft > 0 ? span(timeleft) : "-"] as const],
      ["Data", `${percent(total - remaining, total)} of ${amount(total)}, ${amount(transferred)} sent`],
      ...rate > 0 ? [["Rate", `${amount(rate)}/s`] as const] : [],
      ["Downtime", `${downtime} ms`],
      ...throttle > 0 ? [["Slowed down by", `${throttle} %`] as const] : [],
      ...reason === "" ? [] : [["Why", reason] as const],
    ];
    return renderDetails([{ lines }], out.colours);
  });
}

/** Whether hosts could take a VM, as `vm migrate --dry-run` prints it. */
export const VERDICT_VIEW: View<MigrationVerdict> = {
  name: ({ name }) => name,
  columns: [
    { heading: "HOST", text: ({ name }) => name, minWidth: 6 },
    { heading: "FITS", text: ({ fits }) => fits ? "yes" : "no", style: ({ fits }) => fits ? "green" : "red" },
    {
      heading: "LOAD",
      text: ({ fits, load }) => fits && load > 0 ? `${Math.round(load * 100)} %` : "-",
      right: true,
    },
    {
      heading: "OBSTACLES",
      text: ({ obstacles }) =>
        obstacles.map(({ message, soft }) => soft ? `warning: ${message}` : message).join("; ") || "-",
      minWidth: 20,
      wraps: true,
    },
  ],
  record: ({ host, name, fits, load, obstacles }) => ({ uuid: host, name, fits, load, obstacles }),
};
