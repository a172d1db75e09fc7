// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TokenLimits, type TokenLimitsOptions } from "../../../../lib/api/pipeline/token_limits.ts";
import { HEADERS } from "../../../../lib/http/headers.ts";
import { backupQuotaOf, type Exchange, newVmOf } from "../../../../lib/api/pipeline/exchange.ts";
import { forwardedHeaders } from "../../../../lib/api/pipeline/forwarded_messages.ts";
import { CLAIM_LISTS } from "../../../../lib/features/teams/schema/claims.ts";
import {
  SharedClaims,
  type SharedClaimsOptions,
} from "../../../../lib/features/teams/server/shared_claims.ts";
import { ClusterObjects } from "../../../../lib/registry/cluster_objects.ts";
import { localTree } from "../../../support/local_tree.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

for (const kind of ["name", "group", "team"]) {
  Deno.test(`a backup holds the quota of its user's ${kind} until its operation ends`, async () => {
    await using dir = await TempDir.create();
    const running = new Set(["first"]);
    let backupsMiB = 0;
    const shared = new SharedClaims({
      lists: new ClusterObjects(CLAIM_LISTS, { tree: localTree(dir.path) }),
      endpoints: { onStorage: (_what: unknown, task: () => unknown) => task() },
      operationOf: (id: string) => Promise.resolve({ state: running.has(id) ? "running" : "completed" }),
      clock: Date.now,
    } as unknown as SharedClaimsOptions);
    const options: Partial<TokenLimitsOptions> = {
      vms: () => [],
      ownersOf: ({ name }) => [name],
      countsSnapshots: () => true,
      chargesBackups: () => true,
      ownedDisks: () => Promise.resolve([]),
      transferred: () => Promise.resolve(new Map()),
      backupsMiB: () => Promise.resolve(backupsMiB),
      isRunning: (id) => Promise.resolve(running.has(id)),
      teamClaims: (...request) => shared.answer(...request),
    };
    const limits = new TokenLimits(options as TokenLimitsOptions);
    const done = (): Response => new Response(null, { status: 201 });
    /** Returns the MiB that the backup may take. Members of a group or team have different names. */
    const ask = async (holder: string, vm: string, key: string, backUp: () => unknown = done) => {
      const request = new Request(`http://localhost/vms/${vm}/backups`, {
        headers: { "idempotency-key": key },
      });
      const principal = { kind: "user", name: vm, [kind]: holder, scope: { limits: { disk: 10 } } };
      const exchange = { request, principal, readsOnly: false, backupQuotaMiB: 0 };
      const input = { uuid: vm, request, exchange, bytes: new Uint8Array() };
      await limits.answer({ backsUp: true } as never, input as never, backUp as never, undefined);
      return exchange.backupQuotaMiB;
    };
    const begun = Promise.withResolvers<void>();
    const answer = Promise.withResolvers<Response>();
    const first = ask("blue", "web", "a", () => (begun.resolve(), answer.promise));
    await begun.promise;
    await assert.rejects(ask("blue", "db", "b"), /still running/);
    answer.resolve(new Response(null, { status: 202, headers: { [HEADERS.operation]: "first" } }));
    await first;
    await ask("red", "app", "c");
    backupsMiB = 10;
    assert.equal(await ask("blue", "web", "a"), 10, "a repetition");
    backupsMiB = 4;
    await assert.rejects(ask("blue", "db", "a"), /still running/);
    await assert.rejects(ask("blue", "web", "b"), /still running/);
    running.clear();
    await assert.rejects(ask("blue", "db", "d", () => Promise.reject(new Error("full"))), /full/);
    assert.equal(await ask("blue", "db", "e"), 6);
  });
}

Deno.test("a new VM counts once, before and after it is listed, also beside others of its name", async () => {
  const listed: object[] = [];
  const options = { vms: () => listed, ownersOf: () => ["blue"] };
  const limits = new TokenLimits(options as unknown as TokenLimitsOptions);
  const principal = { kind: "user", name: "blue", scope: { limits: { vms: 3 } } };
  const answer = Promise.withResolvers<Response>();
  /** Returns the UUID of the VM once its creation has begun. */
  const create = (): Promise<string | undefined> =>
    new Promise((resolve, reject) => {
      const exchange = { principal } as Exchange;
      const handler = (): Promise<Response> => (resolve(exchange.newVm), answer.promise);
      const defined = { uuid: "", def: SMALL_VMDEF, sizes: new Map() };
      const input = { uuid: "", body: {}, exchange };
      Promise.resolve(limits.answer({} as never, input as never, handler, defined)).catch(reject);
    });
  listed.push({ uuid: await create(), name: SMALL_VMDEF.name, custom: [], vcpus: 1 });
  await create();
  await create();
  await assert.rejects(create(), { code: "limit_exceeded" });
  answer.resolve(new Response());
});

Deno.test("a backup under a disk quota is not sent to a host that cannot charge it", () => {
  const options: Partial<TokenLimitsOptions> = {
    chargesBackups: (vm) => vm !== "old",
    countsSnapshots: () => true,
    ownersOf: () => ["blue"],
  };
  const limits = new TokenLimits(options as TokenLimitsOptions);
  const principal = { kind: "user", name: "blue", scope: { limits: { disk: 10 } } };
  const input = { uuid: "old", exchange: { principal } };
  assert.throws(
    () => limits.answer({ backsUp: true } as never, input as never, () => assert.fail(), undefined),
    { code: "limit_exceeded", message: /until the VM's host is secured/ },
  );
});

Deno.test("what a quota has decided reaches the VM's host, which takes it only from a host", () => {
  const exchangeOf = (fields: Partial<Exchange>, headers: HeadersInit = {}): Exchange => ({
    request: new Request("http://localhost/", { headers }),
    connection: { client: () => undefined },
    ...fields,
  } as Exchange);
  const newVm = crypto.randomUUID();
  const headers = forwardedHeaders(exchangeOf({ backupQuotaMiB: 7, newVm }));
  assert.equal(newVmOf(exchangeOf({ fromHost: true }, headers)), newVm);
  assert.equal(newVmOf(exchangeOf({ fromHost: false }, headers)), undefined);
  assert.equal(backupQuotaOf(exchangeOf({ fromHost: true }, headers)), 7);
  assert.equal(backupQuotaOf(exchangeOf({ fromHost: false }, headers)), undefined);
  assert.equal(backupQuotaOf(exchangeOf({ fromHost: true }, forwardedHeaders(exchangeOf({})))), undefined);
});
