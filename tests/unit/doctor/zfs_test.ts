// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { zfsFindings } from "../../../lib/doctor/zfs_findings.ts";
import { mountsIn } from "../../../lib/posix/mounts.ts";

const GIB = 2 ** 30;
const MOUNTS = mountsIn("40 1 0:50 / /vms rw - zfs tank/my\\040vms rw\n");

async function remedies(properties: Record<string, string>, arcMax = GIB) {
  const stats = `c_min 4 ${GIB / 2}\nc_max 4 ${arcMax}\nmemory_all_bytes 4 ${16 * GIB}\n`;
  const stdout = Object.entries(properties).map(([name, value]) => `tank/my vms\t${name}\t${value}\tlocal\n`);
  const run = () => Promise.resolve({ code: 0, signal: null, stdout: stdout.join(""), stderr: "" });
  const { problems, advice } = await zfsFindings({ findKernelFile: () => stats }, MOUNTS, run);
  return [problems, advice].map((list) => list.map(({ todo }) => todo));
}

Deno.test("ZFS settings are a problem only if they lose data, and a missing property is none", async () => {
  const good = { sync: "always", recordsize: "65536", compression: "zstd", dedup: "off" };
  assert.deepEqual(await remedies(good), [[], []]);
  assert.deepEqual(await remedies({ ...good, sync: "disabled", recordsize: "131072", direct: "standard" }), [
    ["zfs set sync=standard 'tank/my vms'"],
    ["zfs set recordsize=64K 'tank/my vms'", "zfs set direct=disabled 'tank/my vms'"],
  ]);
});

Deno.test("ZFS's cache is advised to shrink if it may take more than half of the memory", async () => {
  assert.deepEqual(await remedies({}, 8 * GIB), [[], []]);
  assert.match(String(await remedies({}, 15 * GIB)), new RegExp(`zfs_arc_max=${2 * GIB} `));
});

Deno.test("zfs is not run on a host without datasets", async () => {
  const none = await zfsFindings({ findKernelFile: () => assert.fail() }, [], () => assert.fail());
  assert.deepEqual(none, { problems: [], advice: [] });
});
