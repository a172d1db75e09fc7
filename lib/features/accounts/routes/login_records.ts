// SPDX-License-Identifier: GPL-2.0-or-later
/** How hosts tell each other which codes were used, while the shared storage cannot. */
import { askHosts } from "../../../api/pipeline/ask_hosts.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import { LoginRecord } from "../server/login_record.ts";
import type { AccountService } from "./service.ts";

const PATH = "/cluster/logins";
/** A login waits for two rounds. */
const TIMEOUT_MS = 1_500;
const CONCURRENCY = 64;

export function addRecordExchange({ endpoints }: RouteContext, service: AccountService): void {
  endpoints.add({
    id: "LoginRecordExchange",
    access: "peer",
    method: "post",
    path: PATH,
    tag: "Between hosts",
    summary: "Merge what two hosts know of an account's logins",
    readsOnly: true, // the host of the login has the audit entry
    body: {
      schema: LoginRecord,
      example: { name: "1f2e3d4c5b6a", step: 0, recovery: [], failures: { count: 0, at: 0 }, sessions: [] },
    },
    answers: { 200: { description: "The merged record", schema: LoginRecord } },
    failures: ["unimplemented"],
  }, async ({ body }) => respondJson(200, await (await service.accounts()).records.receive(body)));
}

/** See LoginRecordsOptions.exchange. Hosts that do not answer are left out. */
export async function exchangeRecord(
  { inventory, hostUuid, peerOf, forwarder }: RouteContext,
  record: LoginRecord,
): Promise<readonly LoginRecord[]> {
  const others = [...inventory.hosts()]
    .filter(({ uuid }) => uuid !== hostUuid && peerOf(uuid)?.prototype === false);
  const answers: unknown[] = [];
  await askHosts(others, {
    forwarder,
    path: () => PATH,
    body: JSON.stringify(record),
    take: (answer) => answers.push(answer),
    signal: new AbortController().signal,
    timeoutMs: TIMEOUT_MS,
    concurrency: CONCURRENCY,
  });
  return answers.flatMap((answer) => LoginRecord.safeParse(answer).data ?? []);
}
