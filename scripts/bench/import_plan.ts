// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readAs } from "../../lib/client/read.ts";
import { ApiClient } from "../../lib/http/client.ts";
import { buildVcsim, hasGo, Vcsim, VCSIM_PASSWORD, VCSIM_USER } from "../../tests/support/imports/vcsim.ts";
import { SecuredDaemon } from "../../tests/support/secured_daemon.ts";
import { atMost, type Bench } from "./row.ts";

const VMS = 1_000;

/** Counts what govmomi's simulator receives for one plan, with login and logout. */
const bench: Bench = async ({ skip }) => {
  if (!await hasGo()) {
    skip("an import plan", "it needs Go");
    return [];
  }
  await using daemon = await SecuredDaemon.start();
  const program = daemon.root.at("vcsim");
  await buildVcsim(program);
  await using simulator = await Vcsim.start([program, "-vms", `${VMS}`]);
  const { url, fingerprint } = simulator;
  using api = new ApiClient({ address: `unix:${daemon.socket}`, timeoutMs: 600_000 });
  await api.request("POST", "/import-logins", {
    url,
    fingerprint,
    user: VCSIM_USER,
    password: VCSIM_PASSWORD,
  });
  await simulator.requests();
  const { vms } = readAs(
    "ImportSurvey",
    (await api.request("POST", "/import-surveys", { source: url })).body,
  );
  assert.equal(new Set(vms.map(({ id }) => id)).size, VMS);
  return [atMost("a plan for 1,000 VMs", (await simulator.requests()).length, "requests", 20)];
};
export default bench;
