// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { HostOffer } from "../../../lib/model/definition/host_offer.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { offeringCluster } from "../../support/offering_cluster.ts";
import { VmHost } from "../../support/vm_host.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const WHOLE: HostOffer = {
  arch: "x86_64",
  emulator: "",
  machines: ["pc"],
  deprecated: [],
  missing: { pc: [] },
};
const REDUCED: HostOffer = { ...WHOLE, missing: { pc: ["video:qxl"] } };
const DESK: Vmdef = { ...SMALL_VMDEF, nets: [], video: "qxl" };

Deno.test("placement finds the few hosts that may have a device, without asking more hosts for it", async () => {
  await using scene = await VmHost.start();
  // The three smallest: one has it, and two have published nothing.
  const offers = [...Array(27).fill(REDUCED), WHOLE, undefined, undefined];
  const { advisor, asked } = await offeringCluster(scene, offers);
  await advisor.rank({ ...DESK, video: undefined });
  const usual = asked.splice(0).length;
  const verdicts = await advisor.rank(DESK);
  assert.deepEqual(
    verdicts.filter(({ fits }) => fits).map(({ host }) => host),
    [28, 29, 30].map(numberedUuid),
  );
  assert.match(verdicts[3]?.obstacles[0]?.message ?? "", /cannot provide the video card qxl/);
  assert.equal(asked.length, usual);
});
