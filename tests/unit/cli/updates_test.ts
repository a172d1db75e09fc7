// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";

Deno.test("update changes what it is given, and keeps the rest", async (t) => {
  await using daemon = await SecuredDaemon.start();
  using client = Deno.createHttpClient({ caCerts: [daemon.authority.certificate] });
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const virtx = async (line: string, expected = 0): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, expected, `${line}: ${stderr}`);
    return (code === 0 ? stdout : stderr).trim();
  };
  const json = async (line: string) => JSON.parse(await virtx(`${line} -o json`));

  await t.step("a token keeps its secret, and its new rights count at once", async () => {
    const secret = await virtx(
      "token create blue --role operator --tag team=blue --private --max-vms 2 --max-vcpus 8",
    );
    const whoami = async () =>
      await (await fetch(`${daemon.url}/whoami`, { client, headers: { authorization: `Bearer ${secret}` } }))
        .json();
    const custom = { name: "team", value: "blue" };
    assert.equal((await whoami()).scope.limits.vms, 2);
    await virtx("token update blue --max-vms 5");
    await virtx("token update blue --vms web*");
    assert.deepEqual((await whoami()).scope, {
      custom,
      private: true,
      networks: [],
      firewalls: [],
      name: "web*",
      limits: { vms: 5, vcpus: 8 },
    });

    assert.match(await virtx("token update blue --role admin", 64), /scope is only for the role operator/);
    assert.match(await virtx("token update blue --reset-scope --max-vms 1", 64), /scope must have/);
    assert.match(await virtx("token update blue --expires 367d", 64), /expiry must be between now and/);
    assert.match(await virtx("token update blue", 64), /Nothing to change/);
    await virtx("token update red --role viewer", 4);

    const before = await json("token get blue");
    await virtx("token update blue --role viewer --reset-scope --expires 90d");
    assert.deepEqual(await whoami(), { name: "blue", role: "viewer" });
    const after = await json("token get blue");
    assert.ok(after.id === before.id && after.expires > before.expires);
  });

  await t.step("a snapshot is renamed in its place in the tree", async () => {
    await virtx("vm create web --memory 64MiB --disk size=1MiB");
    await virtx("snapshot create web one --description first");
    await virtx("snapshot create web two");
    assert.match(await virtx("snapshot update web one --name two", 5), /already has a snapshot "two"/);
    await virtx("snapshot update web three --name four", 4);
    await virtx("snapshot update web one --name base");
    await virtx("snapshot update web two --description second");
    assert.equal(
      await virtx("snapshot list web -o template={name},{description},{parent}"),
      "base,first,\ntwo,second,base",
    );
    await virtx("snapshot revert web base --yes");
  });

  await t.step("a notification target keeps its other filters", async () => {
    await virtx(
      "notify create ops smtp://127.0.0.1:9 --to a@example.org --only ha_restart --except pool_full",
    );
    const before = await json("notify get ops");
    await virtx("notify update ops --to b@example.org --except none");
    assert.deepEqual(await json("notify get ops"), { ...before, to: ["b@example.org"], except: [] });
    assert.match(await virtx("notify update ops --format slack", 64), /only for webhooks/);
    assert.match(await virtx("notify update ops --to none", 64), /must name a recipient/);
    await virtx("notify update pager --severity critical", 4);
  });

  await t.step("storage update creates no pool", async () => {
    assert.match(await virtx("storage update rbd://virtx@127.0.0.1/vms", 4), /no pool rbd:\/\/vms/);
    assert.match(await virtx("storage update /vms", 64), /Only Ceph pools/);
  });

  await t.step("If-None-Match: * refuses to replace, also in a dry run", async () => {
    const authorization = `Bearer ${await daemon.createToken("root", "admin")}`;
    const put = async (query: string, cpus: string) => {
      const answer = await fetch(`${daemon.url}/defaults/presets/small${query}`, {
        client,
        method: "PUT",
        headers: { authorization, "content-type": "application/json", "if-none-match": "*" },
        body: JSON.stringify({ flags: { cpus: [cpus] } }),
      });
      return `${answer.status} ${/already_exists/.exec(await answer.text()) ?? ""}`.trim();
    };
    assert.deepEqual(
      [await put("", "1"), await put("?dry_run=true", "2"), await put("", "2")],
      ["204", "412 already_exists", "412 already_exists"],
    );
    assert.match(await virtx("preset get small"), /--cpus 1/);
  });
});
