// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SourceLink } from "../../../../../lib/features/backups/server/vault/link.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../../../support/secured_daemon.ts";
import openapi from "../../../../fixtures/api/openapi.json" with { type: "json" };

Deno.test("a vault's key reads backups, and no other route takes it", async (t) => {
  await using daemon = await SecuredDaemon.start();
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: daemon.root.path };
  const must = async (line: string) => {
    const { code, stdout, stderr } = await runInProcess(`${line} -o json`, { env });
    assert.equal(code, 0, stderr);
    return JSON.parse(stdout);
  };
  const [{ uuid }] = await must("vm create web --memory 64MiB --disk size=1MiB");
  await must("vm backup web");
  const address = new URL(daemon.url).host;
  const connect = (credential?: string) =>
    new SourceLink({
      address,
      authorities: daemon.authority.certificate,
      signal: new AbortController().signal,
      ...credential && { credential },
    });
  const secretOf = async (): Promise<string> =>
    (await must(`vault invite cellar --address ${address}`)).token.slice(4, 68);
  const secret = await secretOf();
  const key = "a".repeat(64);
  using stranger = connect();
  const { id } = await stranger.pair({ secret, key });
  using link = connect(`${id}.${key}`);

  await t.step("an invitation works once, but its request may be repeated", async () => {
    assert.equal((await stranger.pair({ secret, key })).id, id);
    await assert.rejects(stranger.pair({ secret, key: "b".repeat(64) }), /unknown, used or expired/);
    assert.deepEqual((await link.catalog(undefined)).items.map(({ vm, name }) => [vm, name]), [[
      uuid,
      "web",
    ]]);
    using guesser = connect(`${id}.${"b".repeat(64)}`);
    await assert.rejects(guesser.catalog(undefined), /revoked/);
  });

  await t.step("a vault that gives its requests no IDs is too old, until it does", async () => {
    using client = Deno.createHttpClient({ caCerts: [daemon.authority.certificate] });
    const headers = { "content-type": "application/json", "x-virtx-vault": `${id}.${key}` };
    const answer = await fetch(`${daemon.url}/vault/catalog`, {
      client,
      method: "POST",
      headers,
      body: "{}",
    });
    assert.match(await answer.text(), /the vault runs a virtxd older than 0\.7\.0/);
    assert.match((await must("vault list"))[0].error, /older than 0\.7\.0/);
    await link.catalog(undefined);
    assert.equal((await must("vault list"))[0].error, "");
  });

  await t.step("every route that needs a login refuses it, in each place of a request", async () => {
    using client = Deno.createHttpClient({ caCerts: [daemon.authority.certificate] });
    const credential = `${id}.${key}`;
    const headers = {
      "content-type": "application/json",
      "x-virtx-vault": credential,
      "x-virtx-remote": credential,
      authorization: `Bearer ${credential}`,
    };
    const taken: string[] = [];
    let refused = 0;
    for (const [template, methods] of Object.entries(openapi.paths)) {
      // Only a host that runs with --insecure has the second.
      if (template.startsWith("/vault/") || template === "/cluster/secure") continue;
      for (const [method, operation] of Object.entries(methods)) {
        const isPublic = Object(operation).security?.length === 0;
        if (isPublic && method === "get") continue;
        const url = daemon.url + template.replace("{uuid}", uuid).replace("{name}", "cellar");
        const response = await fetch(url, { client, method, headers, body: method === "get" ? null : "{}" });
        await response.body?.cancel();
        // Signing out succeeds without a session.
        const isRefused = isPublic ? !response.ok || template === "/session" : response.status === 401;
        if (isRefused) refused++;
        else taken.push(`${method} ${template}: ${response.status}`);
      }
    }
    assert.deepEqual(taken, []);
    assert.ok(refused > 200);
  });

  await t.step("a new invitation replaces it once that is accepted, and a deletion revokes it", async () => {
    const next = await secretOf();
    await link.catalog(undefined);
    await stranger.pair({ secret: next, key: "c".repeat(64) });
    await assert.rejects(link.catalog(undefined), /revoked/);
    using successor = connect(`${id}.${"c".repeat(64)}`);
    await successor.catalog(undefined);
    await must("vault delete cellar --yes");
    await assert.rejects(successor.catalog(undefined), /revoked/);
  });
});
