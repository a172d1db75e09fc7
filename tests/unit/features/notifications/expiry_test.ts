// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { Expiry } from "../../../../lib/features/notifications/server/expiry.ts";
import { foundAuthority } from "../../../../lib/pki/authority.ts";
import { X509Certificate } from "node:crypto";
import { trustedBy } from "../../../../lib/features/ha/server/fence/devices.ts";
import { TrustExpiry } from "../../../../lib/pki/trust_expiry.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { CLUSTER } from "../../pki/support/credentials.ts";

const DAY_MS = 86_400_000;

/** What a daemon reports that has just started on that day, and has accepted these tokens. */
async function reviewed(dir: TempDir, tokens: readonly object[], ca: string, day: number, ...used: string[]) {
  const health = new Health();
  await new Expiry({
    access: { list: { current: { tokens } }, takeUsedTokens: () => new Set(used.splice(0)) } as never,
    file: dir.at("uses.json"),
    clientCa: null,
    targets: () => [{ name: "ops", ca }] as never,
    health,
    clock: () => day * DAY_MS,
  }).review();
  return health;
}

/** A host whose daemon restarts for each review. */
function hostWith(dir: TempDir, tokens: readonly object[], ca = "") {
  return async (day: number, ...used: string[]): Promise<string[]> => {
    const health = await reviewed(dir, tokens, ca, day, ...used);
    return health.entries.map(({ condition: { severity, subject, reason }, causes }) =>
      `${severity} ${subject} (${causes.size}): ${reason}`
    );
  };
}

const token = (name: string, days: number, more = {}) => ({
  id: name,
  name,
  by: "root",
  created: 0,
  expires: days * DAY_MS,
  ...more,
});

Deno.test("a token that is in use is reported 30 days ahead, and again when it has expired", async () => {
  await using dir = await TempDir.create();
  const review = hostWith(dir, [token("prometheus", 365), token("unused", 365), token("once", 365)]);
  assert.deepEqual(await review(1, "once"), []);
  assert.deepEqual(await review(334, "prometheus"), []);
  assert.deepEqual(await review(335), [
    'info object:tokens/prometheus (1): token "prometheus" is only valid until 1971-01-01',
  ]);
  assert.deepEqual(await review(365), [
    'info object:tokens/prometheus (2): token "prometheus" has expired on 1971-01-01',
  ]);
  assert.deepEqual(await review(396), []);
});

Deno.test("a token's remedy is an extension only if the token can have one", async () => {
  await using dir = await TempDir.create();
  const remedyFor = async (given: ReturnType<typeof token>, day: number) =>
    (await reviewed(dir, [given], "", day, given.id)).conditions[0]?.remedy ?? "";
  assert.match(await remedyFor(token("quarter", 90), 70), /^It can last until 1971-01-02\. Extend it/);
  assert.match(await remedyFor(token("year", 365), 340), /successor with virtx token create/);
  assert.match(await remedyFor(token("client", 90, { certificate: "ab" }), 70), /successor/);
  assert.match(await remedyFor(token("over", 90), 91), /^Make a new one of that name/);
});

Deno.test("a default token is reported a week ahead, but no shorter one, and no account", async () => {
  await using dir = await TempDir.create();
  const review = hostWith(dir, [token("default", 30), token("weeks", 28), token("ann", 40, { account: {} })]);
  assert.deepEqual(await review(22, "default", "weeks", "ann"), []);
  assert.deepEqual(await review(23), [
    'info object:tokens/default (1): token "default" is only valid until 1970-01-31',
  ]);
});

Deno.test("a target's certificate is reported unless its successor is trusted too", async () => {
  await using dir = await TempDir.create();
  const { certificate } = await foundAuthority(CLUSTER, Date.now());
  const end = Date.parse(new X509Certificate(certificate).validTo) / DAY_MS;
  assert.deepEqual(await hostWith(dir, [], certificate)(end - 31), []);
  assert.match(
    String(await hostWith(dir, [], certificate)(end - 29)),
    /^info object:notify\/ops .* only valid until/,
  );
  const next = await foundAuthority(CLUSTER, Date.now() + 100 * DAY_MS);
  assert.deepEqual(await hostWith(dir, [], certificate + next.certificate)(end - 29), []);
});

Deno.test("the CA of a fence device is reported for its host, until the device is replaced", async () => {
  const { certificate } = await foundAuthority(CLUSTER, Date.now());
  const health = new Health();
  const certificates = new TrustExpiry(
    health,
    () => Date.parse(new X509Certificate(certificate).validTo) - DAY_MS,
  );
  const host = numberedUuid(2);
  certificates.review([trustedBy({ host, authority: certificate }, "virt2")]);
  assert.partialDeepStrictEqual(health.conditions, [{
    code: "trust_expiring",
    subject: `host:${host}`,
    remedy: "Give the device its successor with virtx host fence set virt2",
  }]);
  certificates.review([trustedBy({ host }, "virt2")]);
  assert.deepEqual(health.conditions, []);
});
