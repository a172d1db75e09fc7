// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Exchange } from "../../../lib/api/pipeline/exchange.ts";
import { withRemedies } from "../../../lib/api/pipeline/refusal_remedies.ts";
import { HEADERS } from "../../../lib/http/headers.ts";
import { problemResponse } from "../../../lib/http/problem.ts";
import { LOCAL_USER } from "../../../lib/model/access/principal.ts";
import { DiskManagement, DiskProvisioning } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { msg } from "../../../lib/model/message.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";

Deno.test("refusals and failed operations carry their remedies", async () => {
  await using host = await SecuredDaemon.start();
  using client = Deno.createHttpClient({ caCerts: [host.authority.certificate] });
  const admin = await host.createToken("ada", "admin");
  const send = async (method: string, path: string, body?: unknown) => {
    const headers = { "authorization": `Bearer ${admin}`, "content-type": "application/json" };
    return await (await fetch(host.url + path, { client, method, headers, body: JSON.stringify(body) }))
      .json();
  };
  const osdisk = disk("/vms/ds/db.qcow2", {
    man: DiskManagement.managed,
    prov: DiskProvisioning.thin,
    size: 8,
  });
  const uuid = await send("POST", "/vms", {
    vmdef: { ...SMALL_VMDEF, name: "db", osdisk, deletion_protection: true },
  });
  const remedies = [{
    action: "vm update --deletion-protection",
    role: "operator",
    text: "virtx vm update --deletion-protection no",
    command: "virtx vm update db --deletion-protection no",
    uuid,
  }];
  assert.deepEqual((await send("DELETE", `/vms/${uuid}`, {})).remedies, remedies);
  assert.partialDeepStrictEqual((await send("GET", `/operations?vm=${uuid}`)).items, [{
    error: { remedies },
  }]);
  assert.match((await send("GET", "/ha")).noleases, /--leases/);
});

Deno.test("only the host that the user asks adds remedies, since it applies the privacy filter", async () => {
  const answer = async (headers: Record<string, string>) => {
    const request = new Request("http://localhost/ha", { headers });
    const exchange = { request, principal: LOCAL_USER, fromHost: true } as Exchange;
    const error = new VirtxError("unavailable", msg`run [virtx ha thaw]`, { retryAfterS: 3 });
    const response = await withRemedies(exchange, problemResponse(error, "1"));
    assert.deepEqual([response.status, response.headers.get("retry-after")], [503, "3"]);
    return await response.json();
  };
  assert.equal((await answer({})).remedies[0].action, "ha thaw");
  assert.equal((await answer({ [HEADERS.loop]: "1" })).remedies, undefined);
});
