// SPDX-License-Identifier: GPL-2.0-or-later
import { silentLogger } from "../../lib/diagnostics/log.ts";
import { hardwareNeedsIn, hardwareNeedsInXml } from "../../lib/domain_xml/checks/hardware_needs.ts";
import { withSubstitutes } from "../../lib/domain_xml/copies/substitutes.ts";
import { ApiClient } from "../../lib/http/client.ts";
import { HostOffers, published } from "../../lib/libvirt/host_offers.ts";
import type { HostOffer } from "../../lib/model/definition/host_offer.ts";
import { DiskManagement, DiskProvisioning, Runstate } from "../../lib/model/enums.ts";
import { placementVm } from "../../lib/placement/from_inventory.ts";
import { Placement } from "../../lib/placement/placement.ts";
import { checkHardware } from "../../lib/vm/changes/hardware_check.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { offeringCluster } from "../../tests/support/offering_cluster.ts";
import { VmHost } from "../../tests/support/vm_host.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { atMost, atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { percentile } from "./support/stall.ts";

const ROUNDS = 21;
const HOSTS = 100;
const MOST_SHARE = 0.05;

/**
 * The check of virtual hardware, beside the requests that make it. Its share is below the noise of a whole
 * request, so its calls are timed by themselves, on a definition that has not been parsed before.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("the check of virtual hardware", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  using client = new ApiClient({ address: cluster.daemon(1).endpoint });
  const virsh = (...args: string[]): Promise<string> => lab.host(1).exec(["virsh", ...args]);
  const offers = new HostOffers({
    driver: "QEMU",
    libvirtVersion: 0,
    capabilities: () => virsh("capabilities"),
    domainCapabilities: ({ machine = "" }) => virsh("domcapabilities", "--machine", machine),
  }, silentLogger);
  const offer = await offers.current();
  if (offer === undefined) throw new Error("the lab's libvirt offers nothing");

  const times = { create: [0], start: [0], createCheck: [0], startCheck: [0] };
  const timed = async <T>(what: keyof typeof times, round: number, task: () => Promise<T>): Promise<T> => {
    const began = performance.now();
    const result = await task();
    times[what][round] = performance.now() - began;
    return result;
  };
  const thin = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1024 };
  for (let round = 0; round < ROUNDS; round++) {
    const name = `vm${round}`;
    const vmdef = { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, thin) };
    const request = { vmdef, host: cluster.uuid(1) };
    const uuid = String((await timed("create", round, () => client.request("POST", "/vms", request))).body);
    await timed("start", round, () => client.request("POST", `/vms/${uuid}/runstate/boot`));
    const xml = await virsh("dumpxml", "--inactive", uuid);
    await virsh("destroy", uuid);
    await cluster.daemon(1).until(uuid, Runstate.poweroff);
    await timed("createCheck", round, async () => {
      // ClusterPlatform reads the offer for the context, and for the common machine types.
      await offers.current();
      await offers.current();
      await offers.current();
      await checkHardware({ offers }, withSubstitutes(withSubstitutes(xml, {}).xml, {}).xml);
    });
    await timed("startCheck", round, () => offers.lacks(hardwareNeedsInXml(`${xml}\n`)));
  }
  const median = (what: keyof typeof times): number => percentile(times[what], 0.5);
  return [
    atMostTimes(
      MOST_SHARE,
      "the check in a create",
      "ms",
      median("createCheck"),
      "the create",
      median("create"),
    ),
    atMostTimes(MOST_SHARE, "the check in a start", "ms", median("startCheck"), "the start", median("start")),
    ...await placement(published(offer)),
  ];
};
export default bench;

/** Only the smallest host has the VM's video card. The first placement reads all records. */
async function placement(whole: HostOffer): Promise<readonly BenchRow[]> {
  await using scene = await VmHost.start();
  const reduced = { ...whole, missing: { pc: ["video:qxl"], q35: ["video:qxl"] } };
  const { facts, asked } = await offeringCluster(scene, [...Array(HOSTS - 1).fill(reduced), whole]);
  const def = { ...SMALL_VMDEF, video: "qxl" as const };
  const rows: BenchRow[] = [];
  for (const which of ["first", "next"]) {
    const began = performance.now();
    const lacking = (await facts.offers()).lacking(hardwareNeedsIn(def));
    const verdicts = new Placement(await facts.hosts(), []).rank({ ...placementVm("", "", def), lacking });
    rows.push({ name: `the ${which} check of ${HOSTS} hosts`, value: performance.now() - began, unit: "ms" });
    if (verdicts.filter(({ fits }) => fits).length !== 1) throw new Error("exactly one host should fit");
  }
  return [...rows, atMost(`hosts asked for that check`, asked.length, "hosts", 0)];
}
