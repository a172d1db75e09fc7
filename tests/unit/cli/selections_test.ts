// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parseTagChange } from "../../../lib/cli/definition/tag_input.ts";
import { ApiClient } from "../../../lib/http/client.ts";
import type { BatchResult, OperationList, Vm } from "../../../lib/model/api.gen.ts";
import { BATCH_MAX, withSharedBody } from "../../../lib/model/batch.ts";
import { BODY_MAX_BYTES } from "../../../lib/model/limits.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { numberedUuid } from "../../support/vm_info.ts";

Deno.test("a selection is tagged, snapshotted and backed up as one batch each", async (t) => {
  await using host = await SecuredDaemon.start();
  using api = new ApiClient({ address: `unix:${host.socket}` });
  const env = { VIRTX_API_SERVER: `unix:${host.socket}`, HOME: host.root.path };
  const virtx = async (line: string, expectedCode = 0): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, expectedCode, stderr);
    return code === 0 ? stdout.trim() : stderr;
  };
  const batchCount = async (): Promise<number> =>
    ((await api.request("GET", "/operations")).body as OperationList).items.filter(({ op }) =>
      op === "VmBatch"
    ).length;
  const tagsOf = async (uuid: string): Promise<string> =>
    ((await api.request("GET", `/vms/${uuid}`)).body as Vm).def.custom
      .map(({ name, value }) => `${name}=${value}`).sort().join(" ");
  const create = (flags: string): Promise<string> =>
    virtx(`vm create -q --memory 64MiB --disk size=1MiB ${flags}`);
  const app = await create("--name app --tag team=blue --tag trial=1");
  const db = await create("--name db --tag team=red --tag env=test");

  await t.step("other tags stay", async () => {
    await virtx("vm tag app db --set env=prod --remove trial");
    assert.deepEqual([await tagsOf(app), await tagsOf(db)], ["env=prod team=blue", "env=prod team=red"]);
    assert.equal(await batchCount(), 1);
  });

  await t.step("a VM that has the snapshot fails alone", async () => {
    assert.equal(await virtx("snapshot create app db before --dry-run -o name"), "app\ndb");
    await virtx("snapshot create app before");
    assert.match(await virtx("snapshot create app db before", 1), /^app: [^]*1 of 2 failed/m);
    await virtx("snapshot create --selector name=db after");
    assert.equal(await virtx("snapshot list db -o name"), "before\nafter");
    assert.equal(await batchCount(), 2);
  });

  await t.step("each backup is reported by its name", async () => {
    const outcomes = JSON.parse(await virtx("vm backup app db -o json"));
    assert.equal(outcomes.length, 2);
    for (const { backup } of outcomes) assert.match(backup, /^\d{8}-\d{6}/);
    assert.equal(await batchCount(), 3);
  });

  await t.step("simultaneous changes lose no tag", async () => {
    await Promise.all([..."abc"].map((name) => api.request("POST", `/vms/${db}/tags`, { set: [{ name }] })));
    assert.equal(await tagsOf(db), "a= b= c= env=prod team=red");
  });

  await t.step("a team can neither take a VM nor give one away", async () => {
    using client = Deno.createHttpClient({ caCerts: [host.authority.certificate] });
    const token = await virtx("token create -q blue --role operator --tag team=blue --no-private");
    const codesFor = async (body: object): Promise<readonly string[]> => {
      const answer = await fetch(`${host.url}/batches`, {
        client,
        method: "POST",
        headers: { "authorization": `Bearer ${token}`, "content-type": "application/json" },
        body: JSON.stringify({ route: "POST /vms/{uuid}/tags", body, items: [{ uuid: app }, { uuid: db }] }),
      });
      return (await answer.json() as BatchResult).items.map(({ error }) => error?.code ?? "done");
    };
    assert.deepEqual(await codesFor({ set: [{ name: "team", value: "blue" }], remove: ["env"] }), [
      "done",
      "denied",
    ]);
    assert.deepEqual(await codesFor({ set: [{ name: "team", value: "red" }] }), ["denied", "denied"]);
    assert.deepEqual(await codesFor({ remove: ["team"] }), ["denied", "denied"]);
    assert.equal(await tagsOf(app), "team=blue");
  });

  await t.step("mistakes are explained", async () => {
    const mistakes = {
      "vm tag app env=prod": /--set name=value/,
      "vm tag app --set =prod": /must be name=value/,
      "vm tag app --remove team=blue": /only its name/,
      "vm tag app --set a=1 --set a=2": /given twice/,
      "vm tag app --set a=1 --remove a": /both set and removed/,
      [`vm tag app --set ${"a".repeat(65)}`]: /64/,
      "snapshot create app": /name of the snapshot/,
    };
    for (const [line, message] of Object.entries(mistakes)) assert.match(await virtx(line, 64), message);
    assert.equal(await tagsOf(app), "team=blue");
  });
});

Deno.test("a tag's value is all that follows the first equals sign", async () => {
  await fc.assert(
    fc.property(fc.stringMatching(/^[\w.]+$/), fc.string(), (name, value) => {
      assert.deepEqual(parseTagChange([`${name}=${value}`, name], []).set, [
        { name, value: value.trimEnd() },
        { name, value: "true" },
      ]);
    }),
    { seed: 1 },
  );
});

Deno.test("the largest batch fits into a request, and differing bodies stay with their items", () => {
  const body = { name: "before", description: "x".repeat(200) };
  const items = Array.from({ length: BATCH_MAX }, (_, n) => ({ uuid: numberedUuid(n), body }));
  assert.ok(JSON.stringify(withSharedBody(items)).length < BODY_MAX_BYTES);
  const differing = [{ body }, { body: undefined }];
  assert.deepEqual(withSharedBody(differing), { items: differing });
});
