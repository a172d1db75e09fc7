// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { Interrupted } from "../../../cli/core/interrupts.ts";
import { elapsed } from "../../../cli/output/human.ts";
import { LiveLines } from "../../../cli/output/live_lines.ts";
import type { View } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { findPool, isPool } from "../../../client/pools.ts";
import { readAs } from "../../../client/read.ts";
import { type BodyOf, requestFor } from "../../../client/routes.ts";
import type { ClusterTestCheck } from "../../../model/api.gen.ts";
import { orFailure, VirtxError } from "../../../model/error.ts";
import { followTest, inTableOrder, tally } from "../client/follow.ts";
import { PARALLEL_MAX } from "../model/checks.ts";

const STYLES = { passed: "green", failed: "red", skipped: "yellow" } as const;

const CHECK_VIEW: View<ClusterTestCheck> = {
  name: ({ check }) => check,
  columns: [
    { heading: "HOST", text: ({ host }) => host || "-" },
    { heading: "TARGET", text: ({ target }) => target || "-" },
    { heading: "CHECK", text: ({ check }) => check },
    { heading: "RESULT", text: ({ result }) => result, style: ({ result }) => STYLES[result] },
    { heading: "TIME", text: ({ ms }) => ms > 0 ? elapsed(ms) : "-", right: true },
    { heading: "DETAIL", text: ({ detail }) => detail || "-", minWidth: 12, wraps: true },
  ],
  record: (check) => ({ ...check }),
};

/** `cluster test`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { err, interrupts, signal } = context;
  const cluster = await context.cluster();
  const body = await optionsOf(cluster, input);
  using live = new LiveLines(err);
  let isInterrupted = false;
  using _diverted = interrupts.divert(() => {
    if (isInterrupted) return interrupts.abort();
    isInterrupted = true;
    live.above(() =>
      err.line("Cancelling the test. Press Ctrl-C again to leave; the host cleans up anyway.")
    );
  });
  const uuid = await begin(cluster, body);

  let checks: readonly ClusterTestCheck[] = [];
  let isCancelled = false;
  try {
    const updates = followTest(
      (offset) => cluster.call("GET /cluster/tests/{uuid}", { uuid, query: { offset } }),
      signal,
    );
    for await (checks of updates) {
      live.show([`Testing: ${tally(checks)}`]);
      if (!isInterrupted || isCancelled) continue;
      isCancelled = true;
      await orFailure(cluster.call("DELETE /operations/{uuid}", { uuid }));
    }
  } catch (error) {
    live.above(() => err.line(`The host cleans up when the test ends: virtx operation get ${uuid}`));
    throw error;
  } finally {
    live.show([]);
    if (checks.length > 0) await print(context, inTableOrder(checks));
  }
  if (isInterrupted) throw new Interrupted(true);
  const { error } = await cluster.operation(uuid);
  if (error) throw error;
  return checks.some(({ result }) => result === "failed") ? ExitCode.refused : ExitCode.ok;
}

async function optionsOf(cluster: Cluster, input: Input): Promise<BodyOf<"POST /cluster/tests">> {
  const parallel = input.string("parallel");
  if (parallel !== undefined && !(/^[1-9]\d*$/.test(parallel) && Number(parallel) <= PARALLEL_MAX)) {
    throw new VirtxError("invalid", `--parallel must be a number from 1 to ${PARALLEL_MAX}`);
  }
  const hosts = await cluster.findHosts(input.strings("host"), await cluster.hosts());
  const poolNames = input.strings("pool");
  const known = poolNames.length > 0 ? (await cluster.storage()).items.filter(isPool) : [];
  return {
    hosts: hosts.map(({ uuid }) => uuid),
    pools: await Array.fromAsync(poolNames, async (name) => (await findPool(cluster, name, known)).uuid),
    parallel: parallel === undefined ? undefined : Number(parallel),
    cpu_model: input.string("cpu-model"),
  };
}

/** Returns the ID of the test. */
async function begin(cluster: Cluster, body: BodyOf<"POST /cluster/tests">): Promise<string> {
  const reply = await cluster.change(requestFor("POST /cluster/tests", { body }), {
    headers: { prefer: "respond-async" },
  });
  return readAs("TrackedOperation", reply.body).id;
}

async function print({ printer, out }: Context, checks: readonly ClusterTestCheck[]): Promise<void> {
  await printer.list(CHECK_VIEW, checks);
  const failures = checks.filter(({ result }) => result === "failed");
  for (const [remedy, failed] of Map.groupBy(failures, ({ remedy }) => remedy)) {
    const names = new Set(failed.map(({ check, host }) => host ? `${check} on ${host}` : check));
    out.line(`\n${sanitize(`Failed: ${[...names].join(", ")}`)}\n  ${sanitize(remedy)}`);
  }
  out.line(`\n${tally(checks)}`);
}
