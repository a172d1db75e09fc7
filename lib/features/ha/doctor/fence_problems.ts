// SPDX-License-Identifier: GPL-2.0-or-later
import { Cluster } from "../../../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../../../client/endpoint.ts";
import type { Named } from "../../../client/resolve.ts";
import { Server } from "../../../client/server.ts";
import { isNotFound, VirtxError } from "../../../model/error.ts";
import type { Problem } from "../../../setup/problems.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";

const PARALLEL = 16;
/** Less than the doctor waits for a group of checks. */
const TIMEOUT_MS = 50_000;

/**
 * The fence devices of other hosts that this host cannot use. virtxd asks each of them.
 * @param self the UUID of this host
 */
export async function fenceProblems(self: string, others: readonly Named[]): Promise<readonly Problem[]> {
  using server = new Server({
    endpoints: DEFAULT_ENDPOINTS,
    signal: AbortSignal.timeout(TIMEOUT_MS),
    headers: {},
  });
  const problems: Problem[] = [];
  const noteFailure = (todo?: string) => (error: unknown) => {
    if (isNotFound(error)) return; // the device was just removed
    if (!(error instanceof VirtxError)) throw error;
    problems.push({ what: error.message, ...(todo !== undefined && { todo }) });
  };
  const cluster = new Cluster(server);
  const devices = (await cluster.call("GET /fence-devices").catch(noteFailure()))?.items ?? [];
  const fenced = others.filter(({ uuid }) => devices.some(({ host }) => host === uuid));
  await forEachConcurrently(PARALLEL, fenced, async ({ uuid, name }) => {
    const todo = `virtx host fence test ${name} shows which hosts can; virtx host fence set changes it`;
    await cluster.call("POST /hosts/{uuid}/fence-device/test", { uuid, query: { from: self } }).catch(
      noteFailure(todo),
    );
  });
  return problems.sort((a, b) => a.what < b.what ? -1 : 1);
}
