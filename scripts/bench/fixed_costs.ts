// SPDX-License-Identifier: GPL-2.0-or-later
import { ApiClient } from "../../lib/http/client.ts";
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import { delay } from "../../lib/std/delay.ts";
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { countCalls } from "../../tests/support/traced.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { atMost, atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { snapshotPauseMs } from "./support/snapshot_pause.ts";
import { percentile } from "./support/stall.ts";

const ROUNDS = 7, BURSTS = 3, AT_ONCE = 30;

/** API requests that move no data, in turns with virsh and qemu-img. commands.ts has the CLI's times. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("fixed costs", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster), daemon = cluster.daemon(1), pairs: BenchRow[] = [];
  // The lab's own client would add the time of checking each answer against the OpenAPI document.
  using client = new ApiClient({ address: daemon.endpoint });
  const api = async (method: string, path: string, body?: object): Promise<string> => {
    const reply = await client.request(method, path, body, { timeoutMs: 300_000 });
    if (reply.status === 202) throw new Error(`${method} ${path} has not waited for its operation`);
    return String(reply.body);
  };
  const compare = async (
    most: number,
    name: string,
    ours: () => Promise<unknown>,
    theirs: string,
  ): Promise<void> => {
    const began = performance.now();
    await ours();
    const ms = performance.now() - began;
    // The daemon reacts to libvirt's events, which must not slow virsh down.
    await delay(300);
    {
      using _frozen = cluster.freezeDaemon(1);
      const ns = await desk.must(
        `a=$(date +%s%N); { ${theirs}; } > /dev/null && echo $(($(date +%s%N) - a))`,
      );
      pairs.push(atMostTimes(most, name, "ms", ms, "qemu-img and virsh", Number(ns) / 1e6));
    }
    await delay(ms + 300);
  };
  const thin = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1024 };
  const create = (name: string): Promise<string> =>
    api("POST", "/vms", {
      vmdef: { ...SMALL_VMDEF, name, osdisk: disk(`/vms/ds/${name}.qcow2`, thin) },
      host: cluster.uuid(1),
    });
  const define = (name: string): string =>
    `qemu-img create -f qcow2 /vms/ds/${name}.qcow2 1G && sed s/ours/${name}/ model.xml > ${name}.xml && virsh define ${name}.xml`;
  // virtxd always has libvirt validate a definition, and virsh only on request.
  const defineValidated = (name: string): string => `${define(name)} --validate`;

  const uuid = await create("ours"), vm = `/vms/${uuid}`;
  await desk.must(
    `virsh dumpxml ${uuid} | sed '/<metadata>/,/<.metadata>/d; /<uuid>/d; /<genid>/d; ` +
      `s/<name>.*</<name>ours</; s/${uuid}/ours/' > model.xml && ${define("plain")}`,
  );
  const take = () => api("POST", `${vm}/snapshots`, { name: "a" }),
    drop = () => api("DELETE", `${vm}/snapshots?name=a`);
  for (let n = 0; n < ROUNDS; n++) {
    await compare(1.5, "create", () => create(`one${n}`), define(`plain${n}`));
    await compare(1.5, "create, both validate", () => create(`two${n}`), defineValidated(`valid${n}`));
    await compare(1.2, "start", () => api("POST", `${vm}/runstate/boot`), "virsh start plain");
    await compare(1.5, "snapshot", take, "virsh snapshot-create-as plain a --disk-only --no-metadata");
    await compare(
      2.5,
      "snapshot delete",
      drop,
      "virsh blockcommit plain /vms/ds/plain.a --active --pivot && rm /vms/ds/plain.a",
    );
    await desk.must("virtx vm kill ours --yes && virsh destroy plain");
    await delay(300);
  }
  await desk.must("virtx vm start ours");
  const pauseMs = await snapshotPauseMs(desk, uuid);
  await take();
  await delay(2_000);
  const count = await countCalls(daemon.process.pid, () => drop().then(() => delay(2_000)));
  const burst = (name: string, prefix: string, theirs: (name: string) => string): Promise<void> =>
    compare(
      1.5,
      name,
      () => Promise.all(Array.from({ length: AT_ONCE }, (_, at) => create(`${prefix}-${at}`))),
      `seq ${AT_ONCE} | xargs -P ${AT_ONCE} -I @ sh -c '${theirs(`plain-${prefix}-@`)}'`,
    );
  for (let n = 0; n < BURSTS; n++) {
    await burst(`${AT_ONCE} creates at once`, `many${n}`, define);
    await burst(`${AT_ONCE} creates at once, both validate`, `more${n}`, defineValidated);
  }
  // virsh sleeps for 500 ms if a merge is not ready at its first poll, which would flatter the ratio.
  const fair = pairs.filter(({ name, comparedValue = 0 }) =>
    name !== "snapshot delete" || comparedValue < 500
  );
  return [
    ...Map.groupBy(fair, ({ name }) => name).values().flatMap((rows) => {
      const median = percentile(rows.map(({ ratio = NaN }) => ratio), 0.5);
      return rows.filter(({ ratio }) => ratio === median);
    }),
    atMost("snapshot delete, guest paused", pauseMs, "ms", 100),
    atMost("snapshot delete, fsyncs", count("fsync", "/vms/"), "fsyncs", 12),
  ];
};
export default bench;
