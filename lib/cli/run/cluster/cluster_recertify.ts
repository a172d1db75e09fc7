// SPDX-License-Identifier: GPL-2.0-or-later
import { Tracker } from "../../changes/tracker.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { instant, instantOrNull } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";

/** `cluster recertify`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  await using tracker = await Tracker.start(context, cluster, []);
  const { signsFrom, fingerprint } = await tracker.track("Rotating the CA", async (task) => {
    task.stage = { kind: "requested" };
    return await cluster.call("POST /cluster/recertification", {
      query: { now: input.flag("now") || undefined },
    });
  });
  context.printer.done({
    name: "ca",
    state: "running",
    result: "rotating",
    fingerprint,
    signsfrom: instantOrNull(signsFrom),
  });
  if (context.options.quiet) return ExitCode.ok;
  const learning = input.flag("now")
    ? "Remote virtx users then have to log in again:"
    : `They use it from ${instant(signsFrom)} on. Users who have not run virtx shortly before then must ` +
      "log in again:";
  for (
    const line of [
      "The hosts are switching to a new CA: virtx cluster status shows the progress.",
      learning,
      `  virtx login HOST --fingerprint ${sanitize(fingerprint)}`,
      "Make a new backup now, since earlier ones will no longer work: virtx cluster backup FILE",
    ]
  ) tracker.printError(line);
  return ExitCode.ok;
}
