// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { basename, dirname } from "node:path/posix";
import { isBridge } from "../../../lib/host/bridges.ts";

function kernel(...files: readonly string[]) {
  return {
    findKernelFile: (path: string) => files.includes(path) ? "1\n" : undefined,
    kernelNames: (path: string) =>
      files.filter((file) => dirname(file) === path).map((file) => basename(file)),
  };
}

Deno.test("a bridge is one of the kernel's, or of Open vSwitch if that will do", () => {
  const plain = kernel("/sys/class/net/br0/bridge/bridge_id", "/sys/class/net/eth0/ifindex");
  assert.deepEqual(["br0", "eth0", "../net/br0", ""].map((name) => isBridge(plain, name)), [
    true,
    false,
    false,
    false,
  ]);
  assert.equal(isBridge(plain, "eth0", { orSwitch: true }), false);

  const switched = kernel("/sys/class/net/ovs-system/ifindex", "/sys/class/net/ovsbr0/ifindex");
  assert.equal(isBridge(switched, "ovsbr0"), false);
  assert.equal(isBridge(kernel("/run/openvswitch/ovsbr0.mgmt"), "ovsbr0"), true);
  assert.equal(isBridge(switched, "ovsbr0", { orSwitch: true }), true);
  assert.equal(isBridge(switched, "ovsbr1", { orSwitch: true }), false);
});
