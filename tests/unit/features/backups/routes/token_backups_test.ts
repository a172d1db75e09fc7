// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { BACKUP_FIELDS } from "../../../../../lib/model/storage/backup.ts";
import { DiskManagement, DiskProvisioning } from "../../../../../lib/model/enums.ts";
import { apiFixture } from "../../../../support/api_fixture.ts";
import { disk, SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";
import { AccessHosts } from "../../../access/support/access_hosts.ts";

const PATH = { loopback: false, principal: undefined, client: () => "192.0.2.7" };

Deno.test("a token with a limit of disk space keeps a schedule of backups, but cannot set one", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { app, call } = apiFixture({ access: signer.access });
  const { text } = await signer.access.createToken({
    ...{ name: "team", role: "operator", expires: Date.now() + 3_600_000, by: "local" },
    scope: { name: "web*", limits: { disk: 100 } },
  });
  const ask = async (method: string, path: string, body: unknown) => {
    const headers = { "authorization": `Bearer ${text}`, "content-type": "application/json" };
    const request = new Request(`http://virt1${path}`, { method, headers, body: JSON.stringify(body) });
    const response = await app.fetch(request, PATH);
    return response.ok ? "done" : (await response.json()).code;
  };
  const definition = (name: string, every: string, keep = "7") => ({
    ...SMALL_VMDEF,
    name,
    osdisk: disk(`/vms/ds/${name}.qcow2`, {
      man: DiskManagement.managed,
      prov: DiskProvisioning.thin,
      size: 8,
    }),
    custom: [{ name: BACKUP_FIELDS.every, value: every }, { name: BACKUP_FIELDS.keep, value: keep }],
  });
  assert.equal(await ask("POST", "/vms", { vmdef: definition("web1", "1m"), host: "" }), "limit_exceeded");
  const vm = await (await call("POST", "/vms", { vmdef: definition("web2", "24h"), host: "" })).json();
  const update = (every: string, keep?: string) =>
    ask("PUT", `/vms/${vm}`, { vmdef: definition("web2", every, keep), deletestorage: false });
  assert.equal(await update("24h"), "done");
  assert.equal(await update("24h", "999"), "limit_exceeded");
  assert.equal(await update("none"), "done");
  assert.equal(await update("24h"), "limit_exceeded");
});
