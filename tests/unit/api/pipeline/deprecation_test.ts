// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { documentOf } from "../../../../lib/api/docs/document.ts";
import { Authentication } from "../../../../lib/api/pipeline/authentication.ts";
import { BrowserGuard } from "../../../../lib/api/pipeline/browser_guard.ts";
import { Endpoints } from "../../../../lib/api/pipeline/endpoints.ts";
import { RequestPipeline } from "../../../../lib/api/pipeline/request_pipeline.ts";
import { Rights } from "../../../../lib/api/pipeline/rights.ts";
import { TokenGuard, type TokenGuardOptions } from "../../../../lib/api/pipeline/token_guard.ts";
import { PrivacyGuard } from "../../../../lib/api/pipeline/privacy_guard.ts";
import { Inventory } from "../../../../lib/cluster/inventory/inventory.ts";
import { Metrics } from "../../../../lib/diagnostics/metrics.ts";
import { respondEmpty } from "../../../../lib/http/respond.ts";
import { recordingLogger } from "../../../support/api_fixture.ts";

Deno.test("a deprecated operation says so in the document, and in its answers and errors", async () => {
  const authentication = new Authentication(undefined);
  const guard = new TokenGuard({} as TokenGuardOptions);
  const privacy = new PrivacyGuard({ inventory: new Inventory(), unsure: () => undefined });
  const rights = new Rights(authentication, { hostUuid: "", inventory: new Inventory() });
  // A read that is not forwarded needs nothing else.
  const endpoints = new Endpoints(
    { rights, guard, privacy } as ConstructorParameters<typeof Endpoints>[0],
  );
  const common = { access: "viewer", method: "get", tag: "Service", summary: "Ask", answers: {} } as const;
  const deprecated = { since: "2027-01-31", instead: "Use New." };
  endpoints.add({ ...common, id: "Old", path: "/old", deprecated }, () => respondEmpty(204));
  endpoints.add({ ...common, id: "New", path: "/new" }, () => respondEmpty(204));
  const pipeline = new RequestPipeline({
    guard: new BrowserGuard(() => []),
    authentication,
    log: recordingLogger([]),
    metrics: new Metrics(),
    level: () => "info",
    clock: Date.now,
    stale: () => undefined,
    clusterStale: () => undefined,
    unsure: () => undefined,
    inner: (exchange) => endpoints.fetch(exchange),
  });
  const ask = async (path: string) => {
    const { status, headers } = await pipeline.fetch(new Request(`http://localhost${path}`));
    return [status, headers.get("deprecation")];
  };
  assert.deepEqual(await ask("/old"), [204, "@1801353600"]);
  assert.deepEqual(await ask("/old?wrong"), [400, "@1801353600"]);
  assert.deepEqual(await ask("/new"), [204, null]);
  const old = documentOf(endpoints.described(), "0").paths["/old"]?.get;
  assert.deepEqual([old?.deprecated, old?.description], [true, "Deprecated since 2027-01-31. Use New."]);
});
