// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostState } from "../../../lib/model/enums.ts";
import { NO_RULES } from "../../../lib/model/placement_rules.ts";
import type { PlacementVm } from "../../../lib/placement/facts.ts";
import { placementHost, residentsOf } from "../../../lib/placement/from_inventory.ts";
import { placeAll } from "../../../lib/placement/place_all.ts";
import { Placement } from "../../../lib/placement/placement.ts";
import { CLOSED, host, resource, vm } from "../../support/placement.ts";
import { hostEntry, vmInfo } from "../../support/vm_info.ts";

/** The ranking as lines: the host, "!" if it does not fit, and the codes of its obstacles. */
function ranking(placement: Placement, placed: PlacementVm): string[] {
  const verdicts = placement.rank(placed);
  const fitting = verdicts.filter(({ fits }) => fits).map(({ host }) => host);
  assert.equal(placement.best(placed), fitting[0]);
  assert.deepEqual(placement.fitting(placed).map(({ host }) => host), fitting);
  return verdicts.map(({ host, fits, obstacles }) =>
    [host + (fits ? "" : "!"), ...obstacles.map(({ code }) => code)].join(" ")
  );
}

Deno.test("the least loaded host comes first, and the UUID decides between equal ones", () => {
  const hosts = [host("c", 8_000, 1_000), host("a", 8_000, 4_000), host("b", 8_000, 1_000)];
  assert.deepEqual(ranking(new Placement(hosts), vm("x")), ["b", "c", "a"]);
  assert.deepEqual(ranking(new Placement(hosts.toReversed()), vm("x")), ["b", "c", "a"]);
});

Deno.test("a busy processor counts like full memory", () => {
  const busy = { ...host("a").resources, cpu: { ...resource(1_000), usedvms: 900 } };
  const placement = new Placement([host("a", 8_000, 0, { resources: busy }), host("b", 8_000, 4_000)]);
  assert.deepEqual(placement.rank(vm("x")).map(({ host, load }) => [host, load]), [["b", 0.625], ["a", 0.9]]);
});

Deno.test("an overcommitted host says by how much", () => {
  const [verdict] = new Placement([host("a", 8_000, 8_000 + 20 * 1024)]).rank(vm("x"));
  assert.equal(verdict?.obstacles[0]?.message, "its memory is overcommitted by 20 GiB");
});

Deno.test("a host that does not fit has all its reasons", () => {
  const lacking = { arch: "aarch64", networks: ["br1"], lacksStorage: ['pool "fast"'], tags: ["hdd"] };
  const placement = new Placement([host("a", 1_500, 600, lacking), host("b", 8_000, 0, { tags: ["ssd"] })]);
  const needs = { arch: "x86_64", networks: ['bridge "br0"'], storage: ['pool "fast"'] };
  const [first, second] = placement.rank(vm("x", 1_000, { hostTags: ["ssd"] }, needs));
  assert.deepEqual(first?.obstacles, []);
  assert.deepEqual(second?.obstacles.map(({ message }) => message), [
    "not enough memory: 1000 MiB needed, 900 MiB available",
    "it is aarch64, not x86_64",
    'it has no bridge "br0"',
    'it does not reach pool "fast"',
    'it lacks the tag "ssd"',
  ]);
});

Deno.test("hugepages are a resource of their own", () => {
  const pages = { ...host("b").resources, hp: resource(4_000) };
  const placement = new Placement([host("a"), host("b", 0, 0, { resources: pages })]);
  assert.deepEqual(ranking(placement, vm("x", 1_000, {}, { hugepages: true })), ["b", "a! hugepages"]);
});

Deno.test("the memory of a VM does not count twice on its own host", () => {
  const own = vm("x", 3_000, { antiAffinity: ["g"] }, { host: "a" });
  assert.deepEqual(ranking(new Placement([host("a", 4_000, 3_000)], [own]), own), ["a"]);
});

Deno.test("a hard rule forbids a host, and a soft one only puts it behind", () => {
  const hosts = [host("a"), host("b", 8_000, 5_000)];
  const ranked = (rule: string, partnerOn: string) => {
    const partner = vm("p", 0, { [rule]: ["g"] }, { host: partnerOn });
    return ranking(new Placement(hosts, [partner]), vm("x", 1_000, { [rule]: ["g"] }));
  };
  assert.deepEqual(ranked("antiAffinity", "a"), ["b", "a! anti_affinity"]);
  assert.deepEqual(ranked("softAntiAffinity", "a"), ["b", "a anti_affinity"]);
  assert.deepEqual(ranked("affinity", "b"), ["b", "a! affinity"]);
  assert.deepEqual(ranked("softAffinity", "b"), ["b", "a affinity"]);
});

Deno.test("an overloaded host is worse than a broken soft rule, and the prototype is worse than both", () => {
  const rules = { softAntiAffinity: ["g"] };
  const hosts = [host("a", 8_000, 0, { isPrototype: true }), host("b", 8_000, 6_900), host("c")];
  const placement = new Placement(hosts, [vm("p", 0, rules, { host: "c" })]);
  assert.deepEqual(ranking(placement, vm("x", 1_000, rules)), [
    "c anti_affinity",
    "b overloaded",
    "a prototype",
  ]);
});

Deno.test("an affinity group leaves a closed host for one that has room for all of it", () => {
  const group = [
    vm("x", 2_000, { affinity: ["g"] }, { host: "dead" }),
    vm("y", 2_000, { affinity: ["g"] }, { host: "dead" }),
  ];
  const hosts = [host("dead", 8_000, 4_000, CLOSED), host("small", 3_000), host("large", 20_000, 14_000)];
  assert.deepEqual([...placeAll(new Placement(hosts, group), group, 0).values()], ["large", "large"]);
});

Deno.test("a spread group fills the failure domains evenly, whatever their load", () => {
  const racks = [["a", "r1"], ["b", "r1"], ["c", "r1"], ["d", "r2"]] as const;
  const hosts = racks.map(([name, failureDomain]) =>
    host(name, 8_000, name === "d" ? 4_000 : 0, { failureDomain })
  );
  const vms = ["w", "x", "y", "z"].map((name) => vm(name, 1_000, { spread: ["g"] }));
  assert.deepEqual([...placeAll(new Placement(hosts), vms).values()], ["a", "d", "b", "d"]);
});

Deno.test("VMs are packed tightly if spreading them leaves one without a host", () => {
  const vms = [3, 3, 2, 2, 2].map((gib, n) => vm(`v${n}`, 1_000 * gib));
  const hosts = [host("a", 6_000), host("b", 6_000)];
  assert.equal(placeAll(new Placement(hosts), vms, 0).size, 4);
  const placement = new Placement(hosts);
  assert.equal(placeAll(placement, vms).size, 5);
  assert.deepEqual([placement.load("a"), placement.load("b")], [1, 1]);
});

Deno.test("a host of the inventory is closed when it is in maintenance, away or out of order", () => {
  const maintenance = { purpose: "upgrade", by: "anna", since: 1 };
  const conditions = [{ part: "libvirt", reason: "libvirt on it is unreachable", since: 1 }] as const;
  assert.equal(placementHost(hostEntry()).closed, undefined);
  assert.equal(placementHost(hostEntry(), { maintenance }).closed?.code, "maintenance");
  assert.equal(placementHost(hostEntry({ cstate: HostState.failed })).closed?.code, "inactive");
  assert.equal(placementHost({ ...hostEntry(), conditions }).closed?.message, "libvirt on it is unreachable");
});

Deno.test("the rules of a VM are read from its custom fields", () => {
  const custom = [{ name: "virtx.anti-affinity", value: "db, web,,db" }, { name: "owner", value: "x" }];
  const residents = residentsOf([vmInfo({ custom }), vmInfo({ custom: custom.slice(1) })]);
  assert.deepEqual(residents.map(({ rules }) => rules), [{ ...NO_RULES, antiAffinity: ["db", "web"] }]);
});

Deno.test("a VM that its host does not count frees nothing there, and only fits a larger host", () => {
  const placement = new Placement([host("small", 8_000, 2_000), host("large", 64_000)]);
  const big = vm("big", 32_000, undefined, { host: "small" });
  assert.deepEqual(placement.rank(big).map(({ host, fits }) => [host, fits]), [
    ["large", true],
    ["small", false],
  ]);
  placement.move(big, "large");
  assert.deepEqual([placement.load("small"), placement.load("large")], [0.25, 0.5]);
});
