// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { AuditCopies } from "../../../lib/access/audit_copies.ts";
import { AuditTrail } from "../../../lib/access/audit_trail.ts";
import { auditedObject, auditedParameters } from "../../../lib/access/audit_values.ts";
import { byOperation } from "../../../lib/client/audit.ts";
import { parseUntil } from "../../../lib/model/access/audit.ts";
import openapi from "../../fixtures/api/openapi.json" with { type: "json" };
import { localTree } from "../../support/local_tree.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const HOST = { uuid: numberedUuid(1), name: "virt1.example.org" };

Deno.test("a copy follows its log through rotations and a torn write, and outlives a reinstallation", async () => {
  await using dir = await TempDir.create();
  const copies = new AuditCopies(localTree(dir.path));
  const open = (name: string) =>
    AuditTrail.open({ directory: dir.at(name), clock: Date.now, fileBytes: 300, files: 3 });
  const entries = (log: Pick<AuditTrail, "entries">) => Array.fromAsync(log.entries());
  const id = `${HOST.uuid}.000001.${HOST.name}`;
  await using trail = await open("first");
  for (let n = 0; n < 12; n++) {
    await trail.append({ request: `r${n}` });
    await copies.update(trail, HOST);
    assert.deepEqual(await entries(await copies.open(id)), await entries(trail));
  }
  const last = dir.at(`.virtxd/audit/${id}/${(await trail.names()).at(-1)}`);
  assert.equal(Number((await Deno.stat(last)).mode) & 0o077, 0);
  await Deno.truncate(last, 20);
  await copies.update(trail, HOST);

  await using reinstalled = await open("second");
  await reinstalled.append({ request: "new" });
  await copies.update(reinstalled, HOST);
  assert.deepEqual((await copies.list()).map(({ latest }) => latest), [false, true]);
  const copy = await copies.open(id);
  assert.deepEqual([await entries(copy), await copy.flaw()], [await entries(trail), undefined]);
  await Deno.writeTextFile(last, (await Deno.readTextFile(last)).replace('"previous":"', '"previous":"0'));
  assert.match((await copy.flaw())?.reason ?? "", /was changed/);
});

Deno.test("a busy host keeps more files, until they are a year old", async () => {
  await using dir = await TempDir.create();
  let now = Date.now();
  await using trail = await AuditTrail.open({
    directory: dir.path,
    clock: () => now,
    fileBytes: 1,
    files: 2,
    filesMax: 4,
  });
  for (let n = 0; n < 6; n++) await trail.append({ request: "" });
  assert.equal((await trail.names()).length, 4);
  now += 366 * 86_400_000;
  await trail.append({ request: "" });
  assert.equal((await trail.names()).length, 2);
});

Deno.test("write-only fields, logins, signed URLs and keystrokes are hidden", () => {
  const writeOnly: object[] = [];
  JSON.stringify(openapi.components, (key, value) => {
    if (value?.writeOnly) writeOnly.push({ [key]: "hunter2" });
    return value;
  });
  assert.ok(writeOnly.length > 3);
  for (
    const body of [
      ...writeOnly,
      { login: { url: "rest:https://me:hunter2@nas/repo", key: "hunter2" } },
      { from: "https://example.org/a.img?signature=hunter2" },
      { items: [{ body: { cloud_init: [{ name: "ci-userdata", value: "hunter2" }] } }] },
      { keys: ["hunter2"] },
      { flags: { custom: ["db_password=hunter2"] } },
      { login: { url: "rest:https://me:hunter2?x@nas/repo" } },
      { token: "hunter2", xml: "<graphics passwd='hunter2'/>", smbios: { oem: ["hunter2"] } },
      { certificate: "-----BEGIN PRIVATE KEY-----\nhunter2" },
    ]
  ) assert.doesNotMatch(JSON.stringify(auditedParameters({}, body)), /hunter2/);
});

Deno.test("values of any shape and size are bounded", async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.nat(500), (value, count) => {
      const object = { items: Array(count).fill(value), text: "x".repeat(100 * count) };
      assert.ok(JSON.stringify(auditedObject(object)).length <= 32_768);
      assert.ok(JSON.stringify(auditedParameters({}, object)).length <= 2_048);
    }),
    { seed: 1, numRuns: 30 },
  );
});

Deno.test("a date or time includes all of its day, minute or second", async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 2 ** 42 }), fc.string(), (time, junk) => {
      for (const [length, unitMs] of [[10, 86_400_000], [16, 60_000], [19, 1_000]] as const) {
        assert.equal(
          parseUntil(new Date(time).toISOString().slice(0, length), "Z"),
          time - time % unitMs + unitMs - 1,
        );
      }
      assert.equal(parseUntil(junk, "Z"), undefined);
    }),
    { seed: 1 },
  );
  for (const text of ["2027-13-01", "2027-02-29", "2027-01-01T25:00"]) {
    assert.equal(parseUntil(text, "Z"), undefined);
  }
});

Deno.test("a forwarded change is shown once, but a reused request ID hides no change", () => {
  const common = {
    n: 1,
    time: 1,
    previous: "",
    request: "r",
    who: "ada",
    operation: "VmUpdate",
    target: "vm",
    hostName: "",
    isCopy: false,
  };
  const forwarded = { ...common, host: "1", from: "192.0.2.7", tracked: "", note: "forwarded to virt2" };
  const answered = { ...common, host: "2", from: "192.0.2.1", origin: "192.0.2.7", tracked: "a", note: "" };
  const ended = { ...answered, note: "completed" };
  const another = { ...answered, tracked: "b" };
  assert.deepEqual(
    byOperation([another, ended, forwarded, answered]),
    [another, ended].map((item) => ({ ...item, from: "192.0.2.7" })),
  );
  assert.deepEqual(byOperation([forwarded]), [forwarded]);
});
