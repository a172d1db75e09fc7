// SPDX-License-Identifier: GPL-2.0-or-later
import { hostNames } from "../../../client/hosts.ts";
import { DEFAULT_REBALANCING, migrationFor } from "../../../model/cluster/capacity.ts";
import { carryOut, type Change } from "../../changes/change.ts";
import { migrating } from "../../changes/migration.ts";
import { type Outcome, outcomeLine } from "../../changes/outcome.ts";
import { confirm } from "../../changes/prompt.ts";
import { Tracker } from "../../changes/tracker.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";
import { amount, counted, percent } from "../../output/human.ts";
import { countOf } from "../../output/units.ts";
import { moveView } from "../../views/capacity.ts";
import { runAsBatch } from "../../changes/batch.ts";
import type { RebalancingMove } from "../../../model/api.gen.ts";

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

  // A move may need the room that the one before it makes, so the first failure ends it.
  await using tracker = await Tracker.start(context, cluster, moves.map(({ name }) => name));
  const options = { context, cluster, tracker, noWait: false };
  const changeOf = (move: RebalancingMove): Change =>
    migrating({ uuid: move.vm, name: move.name, host: move.source }, migrationFor(move), hostName);
  const failures: unknown[] = [];
  let moved = 0;
  const onTurn = (_move: RebalancingMove, work: () => Promise<Outcome>): Promise<void> =>
    work().then((outcome) => {
      moved++;
      if (!quiet) tracker.printError(outcomeLine(outcome));
    }, (error) => void failures.push(error));
  if (!await runAsBatch({ vms: moves, changeOf, onTurn, parallel: 1, stoponerror: true }, options)) {
    for (const move of moves) {
      if (failures.length > 0 || !await tracker.mayBegin()) break;
      await onTurn(move, () => carryOut(changeOf(move), options));
    }
  }
  if (failures.length > 0) throw failures[0];
  return moved < moves.length ? ExitCode.interrupted : ExitCode.ok;
}
