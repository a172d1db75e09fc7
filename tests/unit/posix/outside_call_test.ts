// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../lib/model/error.ts";
import { ConnectFailure, Retries } from "../../../lib/posix/outside_policy.ts";
import { NOT_TRUSTED } from "../../../lib/posix/reason.ts";
import { INSIDERS, READERS, runTrials, WRITERS } from "../../support/http_client_trials.ts";
import { coded } from "../../../lib/model/message_codes.ts";

Deno.test("on ports 80 and 443, reads survive a bad connection, and changes are sent once", async () => {
  const outcomes = await runTrials([
    ["none", [...WRITERS, ...INSIDERS, "pinnedWebhook"], /^ok/, 1],
    ["hangs up", READERS, /^ok/],
    ["hangs up", [...WRITERS, ...INSIDERS], /^unreachable/, 1],
    ["cut", [...READERS, "webhook"], /^ok/],
    ["cut", ["oidcToken", ...INSIDERS], /^unreachable/, 1],
    ["busy", [...READERS, ...WRITERS], /^ok/],
    ["always busy", [...READERS, ...WRITERS, "pinnedWebhook"], /503$|no certificate to show/, 3],
    ["no HTTP", [...READERS, ...WRITERS, ...INSIDERS, "pinnedWebhook"], /does not speak HTTP/, 1],
    ["redirects", ["image", "checksums", "catalogue", "redfish"], /^ok/],
    ["redirects", ["webhook", "pinnedWebhook"], /status 301/, 1],
    ["always cut", ["image"], /^ok/],
    ["always cut", READERS.slice(1), /^unreachable/, 3],
    ["cut, no ranges", ["image"], /^ok/, 2],
    ["cut, then changed", ["image"], /has changed on the server/, 2],
  ], 120_000);
  for (const { client, fault, requests } of outcomes) {
    if (client === "image" && fault === "cut") assert.deepEqual(requests.map(({ from }) => from), [0, 12]);
  }
});

Deno.test("Retry-After is honoured, unless it is longer than the caller would wait", () => {
  const pauseMs = (status: number, value: string): number | undefined =>
    new Retries({ silenceMs: 10_000, isIdempotent: true }).afterAnswer({
      status,
      headers: new Headers({ "retry-after": value, date: "Thu, 01 Jan 1970 00:00:00 GMT" }),
    });
  assert.deepEqual(
    ["7", "Thu, 01 Jan 1970 00:00:09 GMT", "0", "soon", "11"].map((value) => pauseMs(429, value)),
    [7_000, 9_000, 250, 250, undefined],
  );
  assert.equal(pauseMs(401, "1"), undefined);
});

Deno.test("silence is retried once, a refused connection twice, and a bad certificate never", () => {
  const pausesMs = (isIdempotent: boolean, failure: VirtxError): readonly number[] => {
    const retries = new Retries({ silenceMs: 10_000, isIdempotent });
    return [1, 2, 3].flatMap(() => retries.afterFailure(failure) ?? []);
  };
  assert.deepEqual(pausesMs(true, new VirtxError("timeout", "no answer")), [250]);
  assert.deepEqual(pausesMs(false, new VirtxError("timeout", "no answer")), []);
  assert.deepEqual(pausesMs(false, new ConnectFailure("unreachable", "connection refused")), [250, 1_000]);
  assert.deepEqual(
    pausesMs(true, new ConnectFailure("unreachable", coded("lasting_failure", NOT_TRUSTED))),
    [],
  );
});
