// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { FENCE_TEST_VIEW, type FenceTest } from "./fence_list.ts";

/** How many devices are asked at a time. Each is asked by one host after the other. */
const PARALLEL = 8;

/** `host fence test`. The test runner would take a file with that name for a test. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [hosts, { items: devices }] = await Promise.all([
    cluster.hosts(),
    cluster.call("GET /fence-devices"),
  ]);
  const [ref] = input.words("host");
  const tested = (ref === undefined ? hosts : [await cluster.findHost(ref, hosts)])
    .filter(({ uuid }) => devices.some(({ host }) => host === uuid));
  if (tested.length === 0) {
    const whose = ref === undefined ? "No host has a" : `Host ${ref} has no`;
    throw new VirtxError("not_found", `${whose} fence device; add one with virtx host fence set`);
  }
  const active = hosts.filter(({ cstate }) => cstate === HostState.active);
  const results: FenceTest[] = [];
  await forEachConcurrently(PARALLEL, tested, async ({ uuid, name }) => {
    const others = active.filter((other) => other.uuid !== uuid);
    for (const from of others.length > 0 ? others : active) {
      const pair = { name, from: from.name };
      try {
        const { power } = await cluster.call("POST /hosts/{uuid}/fence-device/test", {
          uuid,
          query: { from: from.uuid },
        });
        results.push({ ...pair, power });
      } catch (error) {
        if (!(error instanceof VirtxError) || context.signal.aborted) throw error;
        results.push({ ...pair, problem: error.message.replace(/^Cannot use the fence device .*?: /, "") });
      }
    }
  });
  await context.printer.list(FENCE_TEST_VIEW, results.sort((a, b) => a.name.localeCompare(b.name)));
  return results.some(({ problem }) => problem !== undefined) ? ExitCode.refused : ExitCode.ok;
}
