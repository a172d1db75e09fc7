// SPDX-License-Identifier: GPL-2.0-or-later
import type { CapacityPlan } from "../../model/api.gen.ts";
import type { AddedVms } from "../../model/cluster/capacity.ts";
import { VirtxError } from "../../model/error.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { sanitize } from "../output/sanitize.ts";
import { sizeOf } from "../output/units.ts";
import { HOMELESS_VIEW } from "../views/capacity.ts";
import { planText } from "../views/plan_text.ts";

/** `plan`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const add = input.strings("add").map(readAdded);
  const losses = input.strings("lose");
  const isCount = (text: string) => /^\d{1,2}$/.test(text);
  const cluster = await context.cluster();
  const hosts = await cluster.hosts();
  const lost = await cluster.findHosts(losses.filter((text) => !isCount(text)), hosts);
  const lose = lost.map(({ uuid }) => uuid);
  const counted = losses.filter(isCount).reduce((sum, text) => sum + Number(text), 0);
  const plan = await cluster.call("POST /placement/plan", {
    body: { lose, loseany: losses.length + add.length === 0 ? 1 : counted, add },
  });
  const view = {
    name: ({ fits }: CapacityPlan) => String(fits),
    record: (plan: CapacityPlan) => ({ ...plan }),
  };
  await context.printer.one(view, plan, async () => {
    const rows = [...Map.groupBy(plan.homeless, ({ uuid, name }) => uuid || name).values()];
    const table = rows.length === 0 ? "" : `\n${await context.printer.table(HOMELESS_VIEW, rows)}`;
    return planText(plan).map((line) => `${sanitize(line)}\n`).join("") + table;
  });
  return plan.fits ? ExitCode.ok : ExitCode.refused;
}

/**
 * Reads "20x(4cpu,16GiB)". The brackets, which a shell wants quoted, can be left out, and so can count and
 * CPUs.
 */
function readAdded(text: string): AddedVms {
  const [, count = "1", vcpus = "1", size] =
    /^(?:(\d+)x)?\(?(?:(\d+)v?cpus?,)?(\d[\w.]*)\)?$/i.exec(text.replaceAll(" ", "")) ?? [];
  const memory = sizeOf(size, "--add");
  if (memory !== undefined) return { count: Number(count), vcpus: Number(vcpus), memory };
  throw new VirtxError("invalid", `--add must be like '20x(4cpu,16GiB)', not ${JSON.stringify(text)}`);
}
