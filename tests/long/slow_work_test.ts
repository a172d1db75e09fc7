// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

/** Longer than any deadline for a call to libvirt. It stands in for the allocation of a large memory. */
const SLOW_EMULATOR = `#!/bin/sh
case "$*" in *guest=*) sleep 130 ;; esac
exec /usr/bin/qemu-system-x86_64 "$@"
`;

Deno.test("slow work is followed to its end, and holds up no short work", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  await using cluster = await LabCluster.start(lab, {
    args: ["--provision-timeout", "6s", "--provision-concurrency", "1"],
  });
  const [host, desk] = [cluster.host(1), await CliHost.set(cluster)];
  const begin = async (command: string): Promise<string> =>
    /operation (\S+)/.exec(await desk.must(`virtx ${command} --no-wait`))?.[1] ?? assert.fail(command);
  const look = (id: string) =>
    cluster.daemon(1).json<{ state: string; progress?: { waitsfor?: string } }>("GET", `/operations/${id}`);
  const completes = async (id: string) => {
    await until("its end", async () => (await look(id)).state !== "running" || undefined, 300_000, 1_000);
    assert.equal((await look(id)).state, "completed", JSON.stringify(await look(id)));
  };

  await t.step("copies", async () => {
    for (const name of ["a", "b"]) {
      await host.exec(["dd", "if=/dev/urandom", `of=/vms/ds/${name}.raw`, "bs=1M", "count=300"]);
      await desk.must(`virtx vm create --name ${name} --memory 64MiB --disk /vms/ds/${name}.raw`);
    }
    const [first, second] = [
      await begin("vm export-ova a /vms/ds/a.ova"),
      await begin("vm export-ova b /vms/ds/b.ova"),
    ];
    assert.match(
      await until("a wait", async () => (await look(second)).progress?.waitsfor, 60_000),
      /disk copies/,
    );
    await desk.must("virtx vm create --name huge --memory 64MiB --disk size=10TiB");
    await desk.must("virtx snapshot create huge one");
    assert.equal((await look(second)).state, "running");
    for (const id of [first, second]) await completes(id);
  });

  await t.step("an empty disk of 10 TiB is backed up and restored", async () => {
    await desk.must("virtx vm backup huge");
    await desk.must("virtx backup restore huge --name again");
  });

  await t.step("a start", async () => {
    await host.exec(["install", "/dev/stdin", "/vms/slow-qemu"], { stdin: SLOW_EMULATOR });
    const { uuid } = JSON.parse(await desk.must("virtx vm get a -o json"));
    const xml = await host.exec(["virsh", "dumpxml", uuid]);
    await host.exec(["virsh", "define", "/dev/stdin"], {
      stdin: xml.replace(/<emulator>[^<]*/, "<emulator>/vms/slow-qemu"),
    });
    await completes(await begin("vm start a"));
    assert.match(await desk.must("virtx vm get a --state"), /running/);
  });
});
