// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { StoredToken } from "../../../../lib/access/signed_list.ts";
import { requireAllowedToVisitors } from "../../../../lib/api/pipeline/visitor_limits.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import {
  type HomeVerdict,
  LEASE_MS,
  nextExpiry,
  VISIT_MS,
  visitorName,
} from "../../../../lib/features/replication/model/sharing.ts";
import { reportLeftCredentials } from "../../../../lib/features/replication/server/sharing/left_credentials.ts";

const MINUTE_MS = 60_000;

/** The minute in which a visit ends, if its home answers so in each minute. */
function endOf(verdictAt: (minute: number) => HomeVerdict): number {
  let expires: number | undefined = LEASE_MS;
  for (let minute = 0;; minute++) {
    if (expires <= minute * MINUTE_MS) return minute;
    expires = nextExpiry({ role: "operator", created: 0, expires }, verdictAt(minute), minute * MINUTE_MS);
    if (expires === undefined) return minute;
  }
}

Deno.test("a visit ends with its login or role at home, within 15 minutes of silence, and after 12 hours", () => {
  assert.equal(endOf(() => "admin"), VISIT_MS / MINUTE_MS);
  for (let from = 0; from < 30; from++) {
    const after = (verdict: HomeVerdict) => endOf((minute) => minute < from ? "operator" : verdict) - from;
    assert.deepEqual([after("ended"), after("viewer")], [0, 0]);
    assert.ok(after("unknown") >= 9 && after("unknown") <= 15, `${after("unknown")} minutes`);
  }
});

Deno.test("a visitor is refused the operations that let somebody in, and no others", () => {
  const { paths } = JSON.parse(
    Deno.readTextFileSync(new URL("../../../fixtures/api/openapi.json", import.meta.url)),
  );
  const table = Deno.readTextFileSync(new URL("../../../fixtures/api/access.txt", import.meta.url));
  const forAdmins = new Set(
    table.split("\n").map((line) => line.split(/ +/)).filter((row) => row[6] === "403" && row[7] === "yes")
      .map(([id]) => id),
  );
  const isRefused = (id: string, method: string, tag: never, body?: object): boolean => {
    try {
      requireAllowedToVisitors({ id, method, tag, access: "admin" }, body);
      return false;
    } catch {
      return true;
    }
  };
  const refused = Object.values<Record<string, { operationId: string; tags: [never] }>>(paths).flatMap(
    Object.entries,
  )
    .filter(([method, { operationId: id, tags }]) =>
      forAdmins.has(id) && isRefused(id, method, tags[0] as never)
    );
  assert.deepEqual(refused.map(([, { operationId }]) => operationId).sort(), [
    "HostInvite",
    "HostSecure",
    "LoginPolicySet",
    "OidcGroupSet",
    "OidcSet",
    "RemoteAdd",
    "RemoteInvite",
    "TokenCreate",
    "TokenUpdate",
    "UserEnable",
    "UserInvite",
    "UserReset",
    "UserUpdate",
    "VaultAdd",
    "VaultInvite",
  ]);
  const updates = [{ share: "viewer" }, { acceptsmemory: true }, { share: "none" }, { quota: 1 }];
  assert.deepEqual(updates.map((body) => isRefused("RemoteUpdate", "put", "Replication" as never, body)), [
    true,
    true,
    false,
    false,
  ]);
});

Deno.test("the credentials that visitors have created are a problem until they are gone", () => {
  const health = new Health();
  const entry = { id: "1", role: "admin", created: 0, expires: 1, hash: "" } as const;
  const own: StoredToken = { ...entry, name: "ci", by: "ada@example.org#0123456789ab" };
  reportLeftCredentials([own, { ...entry, name: "key", by: visitorName("ann", "virt1", "e75382") }], health);
  assert.deepEqual(health.conditions.map(({ reason }) => String(reason)), [
    'visitors from a remote have created token "key" (by ann@virt1-e75382)',
  ]);
  reportLeftCredentials([own], health);
  assert.deepEqual(health.conditions, []);
});
