// SPDX-License-Identifier: GPL-2.0-or-later
import { INSIDERS, READERS, runTrials, WRITERS } from "../support/http_client_trials.ts";

Deno.test("with their real time limits, HTTP clients leave a silent peer and wait for a slow one", async () => {
  await runTrials([
    ["mute", READERS, /^ok/],
    ["mute", [...WRITERS, ...INSIDERS], /no answer within|timed out|timeout/, 0],
    ["stalls", [...READERS, "webhook"], /^ok/],
    ["stalls", ["oidcToken", ...INSIDERS], /no answer within|timed out|timeout/, 1],
    ["slow", [...READERS, ...WRITERS], /^ok/],
  ], 20_000);
});
