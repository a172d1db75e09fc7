// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SHOWING_SECRETS } from "../../../../lib/api/pipeline/secrets_guard.ts";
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

Deno.test("only those who may change a VM read the secrets in its tags", async (t) => {
  await using scene = await teamScene({ args: ["--metrics-labels", "db_password,env"] });
  const { host, admin, team, userOf } = scene;
  const virtx = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(`${line} --server unix:${host.socket}`);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout.trim();
  };
  const viewer = userOf(await host.createToken("viewer", "viewer"));
  const other = await team("other", { custom: { name: "team", value: "green" } });
  const owner = await team("owner", { custom: { name: "team", value: "red" } });
  const streams = await Promise.all(
    [viewer, other, owner].map((user) => user.open("GET /events?fields=full")),
  );
  const tags = "--tag db_password=sesame --tag db=pg://app:sesame@db/main --tag env=prod --tag team=red";
  const create = `vm create -q --memory 64MiB --disk size=1MiB ${tags} --smbios oem=sesame`;
  const uuid = await virtx(`${create} ledger`);
  await virtx("snapshot create ledger one");
  await virtx("vm backup ledger");
  await virtx("vm clone ledger gone");
  await virtx("vm delete gone --storage --yes");
  await virtx("vm template ledger base");
  await admin.does("PUT /defaults/presets/db", { flags: { custom: ["db_password=sesame", "env=prod"] } });

  await t.step("every answer has placeholders, and the ordinary tags", async () => {
    const ofOwners = [
      `/vms/${uuid}`,
      "/vms?fields=full",
      "/vms?fields=full&addresses=true",
      `/vms/${uuid}/snapshots/definition?name=one`,
      `/vms/${uuid}/backups`,
      "/backups",
      "/trash",
      "/operations",
    ];
    for (const path of [...ofOwners, "/images", "/defaults", "/metrics"]) {
      const reads = async (user: typeof viewer): Promise<boolean> => {
        const { text } = await user.send(`GET ${path}`);
        assert.match(text, /prod/, path);
        return text.includes("sesame");
      };
      const ofOperators = path !== "/metrics";
      assert.deepEqual(
        [await reads(owner), await reads(other), await reads(viewer), await reads(admin)],
        [ofOperators, ofOperators && !ofOwners.includes(path), false, ofOperators],
        path,
      );
    }
    const response = await viewer.open(`GET /vms/${uuid}`);
    assert.equal(response.headers.get("etag"), null);
    const values = (await response.json()).def.custom.map(({ value }: { value: string }) => value);
    assert.deepEqual(values, ["(hidden)", "pg://(hidden)@db/main", "prod", "red"]);
  });

  await t.step("users share no cached list, and no filter or search tests a guess", async () => {
    for (const user of [viewer, admin, other, owner, viewer]) {
      const isOwner = user === admin || user === owner;
      const { items: [{ fields }] } = await user.does("GET /vms");
      assert.equal(fields.custom.value, isOwner ? "sesame" : "(hidden)");
      const count = async (path: string): Promise<number> => (await user.does(`GET ${path}`)).items.length;
      assert.equal(await count("/vms?custom.name=db_password&custom.value=sesame"), isOwner ? 1 : 0);
      assert.equal(await count("/vms?custom.name=env&custom.value=prod"), 1);
      assert.equal(await count("/search?q=sesam"), 0);
    }
    const { text } = await viewer.send("GET /search?q=db_password");
    assert.match(text, /db_password=\(hidden\)/);
    assert.doesNotMatch(text, /sesame/);
  });

  await t.step("events have placeholders", async () => {
    const texts = await Promise.all(streams.map(async ({ body }) => {
      let text = "";
      for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
        text += chunk;
        if (text.includes('"removed":true')) break;
      }
      return text;
    }));
    for (const text of texts) assert.match(text, /db_password/);
    assert.deepEqual(texts.map((text) => text.includes("sesame")), [false, false, true]);
  });

  await t.step("a placeholder that is sent back changes nothing", async () => {
    const { def } = await admin.does(`GET /vms/${uuid}`);
    const { def: { custom } } = await viewer.does(`GET /vms/${uuid}`);
    assert.match((await admin.send(`PUT /vms/${uuid}`, { vmdef: { ...def, custom } })).text, /placeholder/);
    for (const tag of custom.slice(0, 2)) {
      assert.match((await admin.send(`POST /vms/${uuid}/tags`, { set: [tag] })).text, /placeholder/);
    }
    assert.deepEqual((await admin.does(`GET /vms/${uuid}`)).def.custom, def.custom);
  });
});

Deno.test("every operation that reads definitions hides their secrets", () => {
  const { paths, components } = JSON.parse(fixture("api/openapi.json"));
  // A list of tags, or the result of any operation.
  const secrets = /"customs?":\{"type":"array"|"result":\{"description"/;
  const hasDefinition = (schema: unknown, seen: Set<string>): boolean =>
    secrets.test(JSON.stringify(schema)) ||
    Array.from(JSON.stringify(schema).matchAll(/schemas\/(\w+)/g)).some(([, name = ""]) =>
      name === "Vmdef" || !seen.has(name) && hasDefinition(components.schemas[name], seen.add(name))
    );
  const reading = Object.values<{ get?: { operationId: string; responses: object } }>(paths)
    .flatMap(({ get }) => get && hasDefinition(get.responses, new Set()) ? get.operationId : []);
  // The first reads a file which the user may import. The schema of the other does not name its flags.
  assert.deepEqual(new Set(reading).symmetricDifference(SHOWING_SECRETS), new Set(["OvaGet", "DefaultsGet"]));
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
