// SPDX-License-Identifier: GPL-2.0-or-later
import { hostNames } from "../../../client/hosts.ts";
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import { problemError } from "../../../http/answer_error.ts";
import type { BatchOutcome, RebalancingMove } from "../../../model/api.gen.ts";
import { batchFor, DEFAULT_REBALANCING, migrationFor } from "../../../model/cluster/capacity.ts";
import { VirtxError } from "../../../model/error.ts";
import { carryOut, type ChangeOptions } from "../../changes/change.ts";
import { migrating } from "../../changes/migration.ts";
import { outcomeLine } from "../../changes/outcome.ts";
import { confirm } from "../../changes/prompt.ts";
import { Tracker } from "../../changes/tracker.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";
import { amount, counted, percent } from "../../output/human.ts";
import { countOf } from "../../output/units.ts";
import { moveView } from "../../views/capacity.ts";

/** `cluster rebalance`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const gain = countOf(input.string("gain")?.replace(/ ?%$/, ""), "--gain");
  const limits = {
    moves: countOf(input.string("moves"), "--moves") ?? DEFAULT_REBALANCING.moves,
    gain: gain === undefined ? DEFAULT_REBALANCING.gain : gain / 100,
  };
  const cluster = await context.cluster();
  const [hosts, { moves, before, after }] = await Promise.all([
    cluster.hosts(),
    cluster.call("POST /placement/rebalancing", { body: limits }),
  ]);
  const hostName = hostNames(hosts);
  const { format, quiet } = context.options;
  if (moves.length > 0 || !isForPeople(format)) await context.printer.list(moveView(hostName), moves);
  const isAsked = input.flag("apply") && !input.flag("yes") && moves.length > 0;
  if (isAsked && !isForPeople(format)) {
    context.err.write(await context.printer.table(moveView(hostName), moves));
  }
  const sent = moves.reduce((sum, move) => sum + move.sent, 0);
  const summary = moves.length === 0
    ? `No migrations are needed. The highest load of a host is ${percent(before, 1)}.`
    : `${counted(moves.length, "move")}, ${amount(sent)} to send. The highest load of a host goes from ` +
      `${percent(before, 1)} to ${percent(after, 1)}.${
        input.flag("apply") ? "" : " Use --apply to migrate them."
      }`;
  if (!quiet) context.err.line(summary);
  if (moves.length === 0 || !input.flag("apply")) return ExitCode.ok;
  if (!await confirm(context, "Move these VMs?", input.flag("yes"))) return ExitCode.refused;

  await using tracker = await Tracker.start(context, cluster, moves.map(({ name }) => name));
  const options = { context, cluster, tracker, noWait: false };
  const outcomes = await moveOnServer(moves, options);
  for (const [at, move] of moves.entries()) {
    const vm = { uuid: move.vm, name: move.name, host: move.source };
    const change = migrating(vm, migrationFor(move), hostName);
    const { error, warning = "" } = outcomes?.[at] ?? {};
    if (error) throw problemError(error);
    if (!outcomes && !await tracker.mayBegin()) return ExitCode.interrupted;
    const outcome = outcomes
      ? { vm, said: change.done(undefined, warning), operation: undefined, state: "completed" } as const
      : await carryOut(change, options);
    if (!quiet) tracker.printError(outcomeLine(outcome));
  }
  return ExitCode.ok;
}

/** The outcome of each move. Undefined if the server's version has no batches, and has done nothing. */
async function moveOnServer(
  moves: readonly RebalancingMove[],
  options: ChangeOptions,
): Promise<readonly BatchOutcome[] | undefined> {
  try {
    const { details } = await carryOut({
      ...requestFor("POST /batches", { body: batchFor(moves) }),
      vm: { uuid: "", name: "rebalancing" },
      title: `Migrating ${counted(moves.length, "VM")}`,
      done: () => "",
      details: (result) => ({ result }),
      begun: "",
    }, options);
    return readAs("BatchResult", details?.result).items;
  } catch (error) {
    if (error instanceof VirtxError && error.code === "not_found") return undefined;
    throw error;
  }
}
