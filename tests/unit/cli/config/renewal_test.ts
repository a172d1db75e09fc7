// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readCredentials, readRenewal, writeCredentials } from "../../../../lib/cli/config/credentials.ts";
import { renewed } from "../../../../lib/cli/config/renewal.ts";
import { OidcIssuer } from "../../../support/oidc_issuer.ts";
import { TempDir } from "../../../support/temp_dir.ts";

Deno.test("several commands at the same time renew a token once, as its refresh token may be valid only once", async () => {
  await using issuer = await OidcIssuer.start();
  await using dir = await TempDir.create();
  const config = dir.at("config.toml");
  const old = { authorities: "PEM", token: "old" };
  const renewal = { tokens: `${issuer.url}/token`, client: "virtx", secret: "a" };
  await writeCredentials(config, "lab", old, renewal);
  issuer.answers.push({ id_token: "fresh", refresh_token: "b" });
  const fresh = { authorities: "PEM", token: "fresh" };
  const all = await Promise.all(Array.from({ length: 3 }, () => renewed(config, "lab", old, [])));
  assert.deepEqual(all, [fresh, fresh, fresh]);
  assert.equal(issuer.count("/token"), 1);
  assert.deepEqual(await readCredentials(config, "lab"), fresh);
  assert.deepEqual(await readRenewal(config, "lab"), { ...renewal, secret: "b" });
  assert.equal(((await Deno.stat(dir.at("credentials/lab.renewal"))).mode ?? 0) & 0o777, 0o600);

  await writeCredentials(config, "lab", old, renewal);
  issuer.answers.push({ error: "invalid_grant" });
  assert.equal(await renewed(config, "lab", old, []), undefined);
  await writeCredentials(config, "lab", old);
  assert.equal(await renewed(config, "lab", old, []), undefined, "the issuer gave no refresh token");
  assert.equal(issuer.count("/token"), 2);
});
