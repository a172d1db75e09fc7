// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { DomainContext } from "../../../lib/domain_xml/context.ts";
import { cloneXml } from "../../../lib/domain_xml/copies/clone.ts";
import { resumedXml } from "../../../lib/domain_xml/copies/resumed.ts";
import { editDomainXml } from "../../../lib/domain_xml/edit/edit.ts";
import { withIsolation, withoutIsolation } from "../../../lib/domain_xml/isolation.ts";
import { planEdit } from "../../../lib/domain_xml/live/plan.ts";
import { buildDomainXml } from "../../../lib/domain_xml/mod.ts";
import { parseDomainXml } from "../../../lib/domain_xml/parse.ts";
import { isolationStatus, IsolationStatuses } from "../../../lib/features/isolation/server/status.ts";
import { NetModel, NetType } from "../../../lib/model/enums.ts";
import type { Net } from "../../../lib/model/vm.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const KVM: DomainContext = {
  arch: "x86_64",
  domainType: "kvm",
  libvirtVersion: 11_000_000,
  capabilities: undefined,
};
const nic = (n: number, more: Partial<Net> = {}): Net => ({
  name: "br0",
  nettype: NetType.bridge,
  model: NetModel.virtio,
  mac: `52:54:00:00:00:0${n}`,
  ...more,
});
const CONNECTED = buildDomainXml(numberedUuid(1), {
  ...SMALL_VMDEF,
  nets: [nic(1), nic(2, { link: "down" })],
}, KVM);
const ISOLATED = withIsolation(CONNECTED, 5);

const defOf = (xml: string) => parseDomainXml(xml).def;
const withNets = (xml: string, nets: readonly Net[]) => editDomainXml(xml, { ...defOf(xml), nets }, KVM);
const links = (xml: string) =>
  Array.from(
    xml.matchAll(/<interface[^]*?<\/interface>/g),
    ([one]) => /state=.down/.test(one) ? "down" : "up",
  );
const steps = (live: string, before: string, after: string) =>
  planEdit(live, before, after).map(({ what, isUrgent }) => `${what}${isUrgent ? "!" : ""}`);

Deno.test("an isolation sets every link down, leaves the definition as it reads, and ends without a trace", () => {
  assert.deepEqual(links(ISOLATED), ["down", "down"]);
  assert.deepEqual(defOf(ISOLATED), defOf(CONNECTED));
  assert.deepEqual(links(withoutIsolation(withIsolation(ISOLATED, 9))), ["up", "down"]);
  assert.doesNotMatch(withoutIsolation(ISOLATED), /isolation/);
});

Deno.test("an isolation outlasts edits and clones, and covers NICs that are added or set up meanwhile", () => {
  const edited = withNets(ISOLATED, [nic(1, { link: "down" }), nic(2, { link: "up" }), nic(3, { mac: "" })]);
  assert.deepEqual(links(edited), ["down", "down", "down"]);
  assert.deepEqual(links(withoutIsolation(edited)), ["down", "up", "up"]);
  const nets = defOf(ISOLATED).nets.map((net) => ({ ...net, mac: "" }));
  const clone = withNets(cloneXml(ISOLATED, numberedUuid(2)), nets);
  assert.deepEqual([links(clone), links(withoutIsolation(clone))], [["down", "down"], ["up", "down"]]);
});

Deno.test("a guest is disconnected at once, also from a NIC whose move or removal is pending", () => {
  const cut = ["disconnect NIC 52:54:00:00:00:01!"];
  for (const nets of [defOf(CONNECTED).nets, [], [nic(1, { name: "vtx.lan" })]]) {
    const defined = withNets(CONNECTED, nets);
    assert.deepEqual(steps(CONNECTED, defined, withIsolation(defined, 5)), cut);
  }
  assert.deepEqual(steps(CONNECTED, ISOLATED, ISOLATED), cut, "virsh has set the link up");
  assert.deepEqual(steps(ISOLATED, ISOLATED, CONNECTED), ["reconnect NIC 52:54:00:00:00:01!"]);
});

Deno.test("an isolated VM does not resume from the memory of a connected guest", () => {
  assert.throws(() => resumedXml(CONNECTED, ISOLATED), /connected then, and the VM is isolated/);
  assert.deepEqual(links(resumedXml(ISOLATED, ISOLATED)), ["down", "down"]);
});

Deno.test("isolationStatus reports what the guest has, not what was asked for", () => {
  assert.deepEqual(isolationStatus(ISOLATED, ISOLATED), {
    state: "isolated",
    since: 5,
    leaks: [],
    passthrough: 0,
  });
  assert.equal(isolationStatus(CONNECTED, CONNECTED).state, "connected");
  assert.deepEqual(isolationStatus(ISOLATED, CONNECTED).leaks, ["NIC 52:54:00:00:00:01 is connected"]);
  const passed = withIsolation(CONNECTED.replace(/<interface type=.bridge./, '<interface type="hostdev"'), 5);
  assert.match(isolationStatus(passed, undefined).leaks.join(), /passed through/);
});

Deno.test("the dry run of an isolation foresees what would stay connected", async () => {
  const foresee = (xml: string) => {
    const read = () => Promise.resolve(xml);
    return new IsolationStatuses({ hypervisor: { definition: read, liveXml: read } } as never).foresee("");
  };
  assert.deepEqual(await foresee(CONNECTED), { leaks: [], passthrough: 0 });
  assert.equal((await foresee(CONNECTED.replace("</devices>", "<hostdev/></devices>"))).passthrough, 1);
  const passed = CONNECTED.replace(/<interface type=.bridge./, '<interface type="hostdev"');
  assert.match((await foresee(passed)).leaks.join(), /passed through/);
});
