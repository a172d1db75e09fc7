// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SHOWING_DEFINITIONS } from "../../../../lib/api/pipeline/oem_guard.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { reportOpenScopes } from "../../../../lib/features/teams/server/open_scopes.ts";
import type { VmScope } from "../../../../lib/model/access/vm_scope.ts";
import { NetType } from "../../../../lib/model/enums.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { fixture } from "../../../support/fixtures.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { teamScene } from "../../../support/team_scene.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("a new team or scope reaches nothing that it was not granted", async (t) => {
  await using scene = await teamScene();
  const { host, admin, userOf } = scene;
  const virtx = async (line: string) => {
    const { code, stdout, stderr } = await runInProcess(`${line} --server unix:${host.socket}`);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout;
  };
  const user = async (name: string, flags: string) =>
    userOf(JSON.parse(await virtx(`token create ${name} ${flags} -o json`)).token);
  const ledger = (await virtx(
    "vm create ledger -q --memory 64MiB --disk size=1MiB --tag team=red --smbios oem=password=sesame",
  )).trim();
  await virtx("team create blue");
  const onBridge = {
    ...SMALL_VMDEF,
    osdisk: diskAt("/vms/ds/web.qcow2", { size: 1 }),
    nets: [{ name: "br0", nettype: NetType.bridge }],
  };

  await t.step("it sees no other VM and gets no bridge, and can create a VM", async () => {
    await user("promoted", `--host ${(await admin.does("GET /hosts")).items[0].uuid}`);
    await virtx("token update promoted --role operator");
    assert.partialDeepStrictEqual((await admin.does("GET /tokens/promoted")).scope, { networks: [] });
    for (const [name, flags] of Object.entries({ member: "--team blue", own: "--tag team=green" })) {
      const operator = await user(name, `--role operator ${flags}`);
      assert.match((await operator.send(`GET /vms/${ledger}`)).text, /no_such_vm/);
      assert.match(
        (await operator.send("POST /vms?dry_run=true", { vmdef: onBridge })).text,
        /br0 is not given/,
      );
      await operator.does("POST /vms?dry_run=true", { vmdef: { ...onBridge, nets: [] } });
    }
  });

  await t.step("only those who may change a VM read its OEM strings", async () => {
    const cases = {
      "--role viewer": "(hidden)",
      "--role operator --tag team=green --no-private": "(hidden)",
      "--role operator --tag team=red": "password=sesame",
      "--role operator": "password=sesame",
    };
    for (const [at, [flags, oem]] of Object.entries(cases).entries()) {
      const { def } = await (await user(`reader${at}`, flags)).does(`GET /vms/${ledger}`);
      assert.deepEqual(def.smbios.oem, [oem], flags);
    }
    const { def } = await admin.does(`GET /vms/${ledger}`);
    const update = { vmdef: { ...def, smbios: { oem: ["(hidden)"] } } };
    assert.match((await admin.send(`PUT /vms/${ledger}`, update)).text, /placeholder/);
  });
});

Deno.test("every operation that reads definitions hides their OEM strings", () => {
  const { paths, components } = JSON.parse(fixture("api/openapi.json"));
  const hasDefinition = (schema: unknown, seen: Set<string>): boolean =>
    Array.from(JSON.stringify(schema).matchAll(/schemas\/(\w+)/g)).some(([, name = ""]) =>
      name === "Vmdef" || !seen.has(name) && hasDefinition(components.schemas[name], seen.add(name))
    );
  const reading = Object.values<{ get?: { operationId: string; responses: object } }>(paths)
    .flatMap(({ get }) => get && hasDefinition(get.responses, new Set()) ? get.operationId : []);
  // That one reads a file which the user may import.
  assert.deepEqual(new Set(reading), new Set([...SHOWING_DEFINITIONS.keys(), "OvaGet"]));
});

Deno.test("reportOpenScopes warns once of each kind, until the scopes are closed", () => {
  const health = new Health();
  const reasons = (...scopes: VmScope[]) => {
    const teams = scopes.map((scope, at) => ({ id: "", name: `t${at}`, created: 0, by: "", scope }));
    reportOpenScopes({ number: 1, tokens: [], revoked: [], teams }, health, 0);
    return health.conditions.map(({ severity, reason }) => `${severity}: ${reason}`).join("\n");
  };
  assert.match(
    reasons({}, { private: true }, { private: true, networks: [] }),
    /^warning: team "t0", team "t1" can connect VMs to every bridge.*\nwarning: team "t0" can read the def/,
  );
  assert.equal(reasons({ networks: [], firewalls: [] }), "");
});
