// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClusterCpu } from "../../../model/api.gen.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { renderDetails } from "../../output/details.ts";
import type { Column } from "../../output/table.ts";

const COLUMNS: readonly Column<ClusterCpu["hosts"][number]>[] = [
  { heading: "HOST", text: ({ name }) => name },
  { heading: "CPU MODEL", text: ({ model }) => model },
  { heading: "MACHINE TYPES", text: ({ machines }) => machines.join(", ") },
];

/** `cluster cpu`. */
export async function run({ cluster, printer, out }: Context): Promise<ExitCode> {
  const cpu = await (await cluster()).call("GET /placement/cpu");
  const lines = Object.entries({
    "CPU model": cpu.model || "none in common",
    "Without": cpu.removed.join(", "),
    "All hosts also have": cpu.extra.join(", "),
    "Machine types": cpu.machines.join(", "),
    "Not compared": cpu.skipped.length === 0
      ? ""
      : `${cpu.skipped.join(", ")} (openSUSE/virtx, or another architecture or accelerator)`,
  }).filter(([, text]) => text !== "");
  await printer.one(
    { name: () => cpu.model, record: () => ({ ...cpu }) },
    cpu,
    async () =>
      `${renderDetails([{ lines }], out.colours)}\n${await printer.table({ columns: COLUMNS }, cpu.hosts)}`,
  );
  return ExitCode.ok;
}
