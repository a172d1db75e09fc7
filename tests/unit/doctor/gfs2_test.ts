// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { gfs2Findings } from "../../../lib/doctor/gfs2_problems.ts";
import { mountProblems } from "../../../lib/doctor/storage_problems.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { mountsIn } from "../../../lib/posix/mounts.ts";
import type { runTool } from "../../../lib/posix/run_tool.ts";
import { corosyncSettings } from "../../../lib/storage/gfs2/corosync.ts";
import { fencesOf } from "../../../lib/storage/gfs2/fence_config.ts";
import { gfs2StallS } from "../../../lib/storage/gfs2/stall.ts";
import { leaseTimingFlaw } from "../../../lib/storage/mount_flaws.ts";

const mounted = (type: string, options: string) => `40 1 254:16 / /vms rw - ${type} /dev/vdb ${options}\n`;

/** What the tools of a healthy host print, shortened. tests/san runs the real ones. */
const HEALTHY: Record<string, string> = {
  "corosync-cmapctl": `nodelist.node.0.name (str) = virt1
nodelist.node.0.nodeid (u32) = 1
nodelist.node.1.name (str) = virt2
nodelist.node.1.nodeid (u32) = 2
runtime.config.totem.consensus (u32) = 6000
runtime.config.totem.token (u32) = 5000
totem.crypto_hash (str) = sha256`,
  "corosync-quorumtool -s":
    "Quorate:          Yes\nExpected votes:   2\nTotal votes:      2\nQuorum:           1",
  "dlm_tool status":
    "cluster nodeid 1 quorate 1 ring seq 9 9\ndaemon now 99 fence_pid 0\nnode 1 M add 9 fence 0",
  "dlm_tool dump_config": "enable_fencing=1\nenable_concurrent_fencing=0\nenable_plock=1",
  "gfs2_edit -p jindex /dev/vdb": "3/3 [fc7745eb] 1/18 (0x1/0x12): File    journal0\n4/4: File    journal1",
  "dlm.conf": `device a /usr/sbin/fence_redfish ip=a password=s3cret action=off
connect a node=1 delay=15

device b fence_ipmilan ip=b
connect b node=2`,
};

const HANGS = "hangs";

function tools(outputs = HEALTHY, inputs: string[] = []): typeof runTool {
  return ({ path, input }, args) => {
    if (input) inputs.push(input);
    const stdout = outputs[[path.split("/").at(-1), ...args].join(" ")] ?? "";
    if (stdout === HANGS) return Promise.reject(new VirtxError("timeout", `${path} timed out`));
    const code = input?.includes("password=wrong") ? 1 : 0;
    return Promise.resolve({ code, signal: null, stdout, stderr: code ? "401" : "" });
  };
}

async function findings(edits: Record<string, [RegExp | string, string]> = {}, inputs: string[] = []) {
  const outputs = { ...HEALTHY };
  for (const [name, [from, to]] of Object.entries(edits)) {
    outputs[name] = outputs[name]?.replace(from, to) ?? "";
  }
  const { blocking, others } = await gfs2Findings({
    kernel: { kernelNames: () => [], findKernelFile: () => undefined },
    run: tools(outputs, inputs),
    read: () => Promise.resolve(outputs["dlm.conf"]),
    stat: (path) =>
      Promise.resolve(/pacemakerd|missing/.test(path) ? undefined : { mode: 0o755, mtime: null }),
  }, mountsIn(mounted("gfs2", "rw")));
  return [...blocking.map(({ what }) => `blocking: ${what}`), ...others.map(({ what }) => what)].join("\n");
}

Deno.test("doctor asks each fence device of GFS2 for its status, and never to act", async () => {
  const inputs: string[] = [];
  assert.equal(await findings({}, inputs), "");
  assert.deepEqual(inputs.sort(), [
    "ip=a\npassword=s3cret\ndelay=15\naction=status\n",
    "ip=b\naction=status\n",
  ]);
});

Deno.test("doctor names each fault of GFS2's quorum, fence and journals, and only that", async () => {
  const cases: [string, RegExp | string, string, RegExp][] = [
    ["corosync-cmapctl", /.*/s, "", /^blocking: corosync does not answer.*$/],
    ["corosync-cmapctl", "sha256", "none", /^corosync has no key.*$/],
    ["corosync-quorumtool -s", "Yes", "No", /^blocking: corosync has no quorum.*$/],
    ["corosync-quorumtool -s", /1$/, "2 Activity blocked", /^corosync needs all 2 votes.*$/],
    ["dlm_tool status", /.*/s, "", /^blocking: dlm_controld does not answer.*$/],
    ["dlm_tool status", /$/, "\nfence 2 nodedown pid 7", /^blocking: GFS2 is blocked until virt2 is fenced$/],
    [
      "dlm_tool dump_config",
      "fencing=1",
      "fencing=0 (cli option)",
      /^dlm_controld runs with enable_fencing=0.*$/,
    ],
    ["dlm_tool dump_config", "plock=1", "plock=0 (dlm.conf)", /^.*enable_plock=0: QEMU does not notice.*$/],
    ["gfs2_edit -p jindex /dev/vdb", "journal1", "", /^\/vms has 1 GFS2 journal for 2 hosts.*$/],
    ["dlm.conf", "s3cret", "wrong", /^.*virt1: fence_redfish cannot read its power state: 401$/],
    ["dlm.conf", "node=2", "node=22", /^.*virt2: it has no device.*$/],
    ["dlm.conf", "fence_ipmilan", "/opt/missing", /^.*virt2: there is no program \/opt\/missing$/],
    ["dlm.conf", "fence_ipmilan", "/usr/bin/virtx", /^.*virt2: this program needs \/vms.*$/],
    ["dlm.conf", /.*/s, "fence_all /bin/true", /^.*virt1: \/bin\/true stops nothing.*\n.*virt2.*$/],
    ["dlm.conf", "\n\n", "\n", /^.*virt1: a section .* does not belong.*\n.*virt2.*$/],
  ];
  for (const [name, from, to, expected] of cases) {
    assert.match(await findings({ [name]: [from, to] }), expected);
  }
});

Deno.test("doctor keeps its other findings on GFS2 when a tool hangs", async () => {
  for (const tool of ["dlm_tool status", "dlm_tool dump_config", "gfs2_edit -p jindex /dev/vdb"]) {
    const found = await findings({
      [tool]: [/.*/s, HANGS],
      "corosync-quorumtool -s": ["Yes", "No"],
      "dlm.conf": ["s3cret", "wrong"],
    });
    assert.match(found, /^blocking: corosync has no quorum/);
    assert.match(found, /Cannot check .* timed out/);
    assert.match(found, /cannot read its power state/);
  }
});

Deno.test("doctor stays off GFS2 while its quorum or a pending fence is unknown", async () => {
  for (const tool of ["corosync-cmapctl", "corosync-quorumtool -s", "dlm_tool status"]) {
    assert.match(await findings({ [tool]: [/.*/s, HANGS] }), /^blocking: .* timed out$/);
  }
});

Deno.test("OCFS2 must be replaced only if no mount option can repair its locks", () => {
  const remedy = (options: string) => mountProblems(mounted("ocfs2", options), true)[0]?.todo ?? "";
  assert.match(remedy("rw,heartbeat=none,cluster_stack=pcmk,localflocks"), /^remove the option/);
  assert.match(remedy("rw,heartbeat=local,localflocks"), /^move its files to GFS2/);
  assert.equal(remedy("rw,heartbeat=none,localflocks"), "");
});

Deno.test("the lease timeout must outlast GFS2's detection, delay and recovery", async () => {
  const stallS = gfs2StallS(await corosyncSettings(tools()), HEALTHY["dlm.conf"] ?? "");
  const [mount] = mountsIn(mounted("gfs2", "rw"));
  assert.equal(stallS, 56);
  assert.equal(leaseTimingFlaw(mount, 10, stallS), undefined);
  assert.match(leaseTimingFlaw(mount, 9, stallS) ?? "", /GFS2, which stalls for up to 56 s .* at least 10$/);
  assert.match(leaseTimingFlaw(mount, 10, 60) ?? "", /at least 11$/);
  assert.match(leaseTimingFlaw(mount, 2) ?? "", /at least 7$/);
});

Deno.test("a cluster file system is flawed if its locks stay on one host", () => {
  const flaws = (type: string, options: string) =>
    mountProblems(mounted(type, options), true).map(({ what }) => what).join();
  assert.equal(flaws("gfs2", "rw,errors=panic"), "");
  assert.equal(flaws("ocfs2", "rw,heartbeat=none,cluster_stack=pcmk"), "");
  assert.match(flaws("gfs2", "rw,localflocks"), /option localflocks/);
  assert.match(flaws("ocfs2", "rw,heartbeat=none,cluster_stack=pcmk,localflocks"), /option localflocks/);
  assert.match(flaws("ocfs2", "rw,_netdev,heartbeat=local"), /stack o2cb/);
  assert.match(flaws("ocfs2", "rw,heartbeat=global,cluster_stack=o2cb"), /stack o2cb/);
});

Deno.test("dlm.conf gives each node its own devices, whatever comments and options surround them", async () => {
  const noise = fc.constantFrom("", "# device x y", "log_debug=1", "  connect d0 node=1");
  const devices = fc.array(fc.record({ node: fc.integer({ min: 1, max: 12 }), noise }), { minLength: 1 });
  const property = fc.property(devices, (all) => {
    const text = all.map(({ node, noise }, at) =>
      `${noise}\ndevice d${at} agent${at}  ip=${at}\n# why\nconnect\td${at} node=${node}\n\n`
    ).join("");
    for (const { node } of all) {
      const expected = all.flatMap((one, at) =>
        one.node === node ? [{ agent: `agent${at}`, args: [`ip=${at}`, `node=${node}`] }] : []
      );
      assert.deepEqual(fencesOf(text, node), expected);
    }
  });
  await fc.assert(property, { seed: 1 });
});
