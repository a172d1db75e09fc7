// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { instant } from "../../../cli/output/human.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import type { Cluster } from "../../../client/cluster.ts";
import type { ClusterProblem } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";

/** `problem mute`. */
export async function mute({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const duration = Math.ceil(parseDuration(input.string("for") ?? "1d", "--for") / 1_000);
  const problems = await chosenProblems(await cluster(), input.words("problem"));
  const body = { problems: problems.map(({ id }) => id), duration, note: input.string("note") };
  const until = instant((await (await cluster()).call("POST /problems/mute", { body })).until);
  for (const problem of problems) {
    printer.done({ name: problem.id, until, result: "muted" }, `${shortName(problem)}: muted until ${until}`);
  }
  return ExitCode.ok;
}

/** `problem unmute`. */
export async function unmute({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const problems = await chosenProblems(await cluster(), input.words("problem"));
  await (await cluster()).call("POST /problems/unmute", { body: { problems: problems.map(({ id }) => id) } });
  for (const problem of problems) {
    printer.done({ name: problem.id, result: "unmuted" }, `${shortName(problem)}: unmuted`);
  }
  return ExitCode.ok;
}

async function chosenProblems(cluster: Cluster, words: readonly string[]): Promise<ClusterProblem[]> {
  const { items } = await cluster.call("GET /problems");
  const byWord = new Map<string, ClusterProblem[]>();
  for (const problem of items) {
    for (const word of [problem.id, problem.code, shortName(problem)]) {
      byWord.getOrInsert(word, []).push(problem);
    }
  }
  const chosen = words.flatMap((word) => {
    const found = byWord.get(word);
    if (found) return found;
    throw new VirtxError(
      "not_found",
      `There is no open problem ${JSON.stringify(word)}; virtx problem list -o name lists them`,
    );
  });
  return [...new Set(chosen)];
}

function shortName({ code, subject: { name } }: ClusterProblem): string {
  return name === "" ? code : `${code}:${name}`;
}
