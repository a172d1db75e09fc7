// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { answerTo, fuzzApi } from "../../support/api_fuzz.ts";
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { numberedUuid, vmInfo } from "../../support/vm_info.ts";

Deno.test("5,000 random requests from the API's own document bring no defect, no stall and no undeclared answer", async () => {
  const { app, inventory, lines } = apiFixture();
  const known = [HERE, numberedUuid(1), numberedUuid(2)];
  inventory.putVm(vmInfo({ uuid: numberedUuid(1), host: HERE }));
  inventory.putVm(vmInfo({ uuid: numberedUuid(2), host: numberedUuid(2000) }));
  const send = (request: Request) => app.fetch(request);
  const tally = await fuzzApi({ send, base: "http://localhost:8080", runs: 5_000, known });
  assert.deepEqual(lines.filter((line) => line.level === "error"), []);
  // That the generator reaches deep: successes of every kind, and refusals by shape and by state.
  for (const status of [200, 201, 202, 204, 400, 403, 404, 415, 422]) {
    assert.ok((tally.get(status) ?? 0) > 0, `no request was answered with ${status}: ${[...tally]}`);
  }
});

Deno.test("no workflow stalls the fuzzer with a guest that ignores its shutdown", async () => {
  const { app, vms, call } = apiFixture();
  const base = "http://localhost:8080";
  const uuid = await (await call("POST", "/vms", { vmdef: SMALL_VMDEF })).json();
  await vms.boot(uuid, { cloud_init: [] });
  vms.update = () => Promise.resolve({}); // of a running guest, which keeps it pending
  vms.hasPending = true;
  const stop = { force_after: 2 ** 31 - 1 };
  const restart = "/runstate/restart";
  for (
    const [method, path, body] of [
      ["POST", `/vms/${uuid}${restart}`, {}],
      ["POST", `/vms/${uuid}${restart}`, stop],
      ["DELETE", `/vms/${uuid}/runstate/boot`, stop],
      ["DELETE", `/vms/${uuid}`, { stop }],
      ["PUT", `/vms/${uuid}`, { vmdef: SMALL_VMDEF, restart: stop }],
      ["POST", "/batches", { route: `POST /vms/{uuid}${restart}`, items: [{ uuid }] }],
      ["POST", "/batches", { route: `POST /vms/{uuid}${restart}`, items: [{ uuid }], paused: true }],
    ] as const
  ) {
    const headers = { "content-type": "application/json" };
    const request = new Request(base + path, { method, headers, body: JSON.stringify(body) });
    const response = await answerTo(request, { base, send: (request) => app.fetch(request) });
    const said = `${await response.text()} ${[...response.headers]}`;
    assert.match(said, /cancelled/, `${method} ${path}: ${said}`);
  }
});
