// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { collectBundle } from "../../../../lib/features/support_bundle/client/bundle.ts";
import { readLog } from "../../../../lib/posix/system_logs.ts";
import { redactedJson, redactText } from "../../../../lib/model/redact.ts";
import { run } from "../../../support/run.ts";
import { TempDir } from "../../../support/temp_dir.ts";

/** § stands for the secret. */
const FORMS = [
  'vnc_password = "a §"',
  "<graphics type='vnc' passwd='a §'/>",
  "ceph rw,name=admin,secret=§,acl 0 0",
  "node.session.auth.password_in = §",
  "AWS_SECRET_ACCESS_KEY=§",
  "Authorization: Basic §",
  '{"execute":"guest-set-user-password","arguments":{"password":"a\\"§"}}',
  "cannot reach https://hooks.example.org/services/§",
  "rest:https://me:a@§@example.org",
  "smtp://me:§/a@example.org:587",
  "virtxd join vxj_§ 10.0.0.1",
  "eyJhbGciOiJSUzI1.§.§",
  `-object '{"qom-type":"secret","id":"a","data":"§"}'`,
  "-smbios 'type=11,value=a §'",
  "-----BEGIN EC PRIVATE KEY-----\n§\n-----END EC PRIVATE KEY-----",
];

Deno.test("credentials are removed from plain logs, JSON logs and data", async () => {
  await fc.assert(
    fc.property(fc.stringMatching(/^[A-Za-z0-9]{20,40}$/), (secret) => {
      for (const form of FORMS) {
        const line = form.replaceAll("§", secret);
        for (const logged of [line, JSON.stringify({ msg: line })]) {
          const text = redactText(`before.\n${logged}\nafter`);
          assert.ok(!text.includes(secret), text);
          assert.match(text, /^before.\n.*\nafter$/);
        }
        assert.ok(
          !JSON.stringify(JSON.parse(redactedJson([{ line, token: secret }]))).includes(secret),
          form,
        );
      }
    }),
    { seed: 1, numRuns: 20 },
  );
});

Deno.test("ordinary lines stay as they are", () => {
  const line = 'Cannot migrate VM "web" to qemu+tls://virt2/system: https://10.0.0.2:8443 refused the token';
  assert.equal(redactText(line), line);
});

Deno.test("the tail of a log never begins inside a line or a key", async () => {
  await using directory = await TempDir.create();
  await Deno.writeTextFile(directory.at("log"), "password=hunter2\nnext\n");
  assert.equal(await readLog(directory.at("log"), 13), "next\n");
  assert.equal(redactText("aGVsbG8=\n-----END PRIVATE KEY-----\nnext"), "[redacted]\nnext");
});

Deno.test("hosts with equal, long or odd names get their own directories, and failures are listed", async () => {
  const long = "a".repeat(200);
  const { archive, gaps } = await collectBundle({
    hosts: [long, long, "..", "down"].map((name) => ({ uuid: name, name })),
    readCluster: () => Promise.resolve({}),
    readHost: (uuid) =>
      uuid === "down"
        ? Promise.reject(new Error("no answer"))
        : Promise.resolve({ files: [{ name: "../log", text: "é" }], missing: [] }),
    client: "test",
    now: 0,
    report() {},
  });
  assert.deepEqual(gaps, [{ name: "hosts/down", reason: "no answer" }]);
  await using directory = await TempDir.create();
  await Deno.writeFile(directory.at("bundle"), archive);
  const cut = long.slice(0, 24);
  assert.deepEqual((await run("tar", "-tzf", directory.at("bundle"))).match(/(?<=hosts\/).*/g), [
    `${cut}/_._log`,
    `${cut}~1/_._log`,
    "_./_._log",
  ]);
});
