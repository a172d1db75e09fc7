// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { PREVIOUS_RELEASE, versionBefore } from "../../tests/long/support/version_before.ts";
import { EXECUTABLE } from "../executable.ts";
import type { Bench } from "./row.ts";
import { everydayCommands } from "./support/everyday_commands.ts";
import { isBuilt } from "./support/executable.ts";
import { inTurns, type TimedJobs } from "./support/turns.ts";

const ROUNDS = 9;
/** No slower, but for the noise of the median. */
const MOST = 1.1;

/**
 * Everyday commands against the previous release, each version with its own host, client and daemon. Unlike
 * with `--against`, they take turns command by command, and the release needs no such script.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("everyday commands", "it needs root, and deno task build first");
    return [];
  }
  await using held = new AsyncDisposableStack();
  const commandsOf = async (executable: string): Promise<TimedJobs> => {
    const lab = held.use(await TestLab.up({ hosts: 1 }));
    return everydayCommands(await CliHost.set(held.use(await LabCluster.start(lab, { executable }))));
  };
  const before = await commandsOf(await versionBefore());
  const rows = await inTurns(ROUNDS, await commandsOf(EXECUTABLE), PREVIOUS_RELEASE.version, before);
  return rows.map((row) => ({ ...row, target: `≤ ${MOST} ×`, ok: (row.ratio ?? NaN) <= MOST }));
};
export default bench;
