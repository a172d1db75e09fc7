// SPDX-License-Identifier: GPL-2.0-or-later
import { READS_AT_ONCE } from "../../lib/cli/apply/kind.ts";
import { Cluster } from "../../lib/client/cluster.ts";
import { Server } from "../../lib/client/server.ts";
import { forEachConcurrently } from "../../lib/std/concurrently.ts";
import { runInProcess } from "../../tests/support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../tests/support/daemon_process.ts";
import { testDomainXml } from "../../tests/support/test_driver.ts";
import { numberedUuid } from "../../tests/support/vm_info.ts";
import { atMostTimes, type Bench, type BenchRow, medianRow } from "./row.ts";

const VMS = 1_000, ROUNDS = 3;

/** An apply of one file per VM that changes nothing, with the daemon on libvirt's test driver. */
const bench: Bench = async () => {
  await using root = await daemonStorage();
  const domains = Array.from(
    { length: VMS },
    (_, n) => testDomainXml({ uuid: numberedUuid(n + 1), name: `vm${n}` }),
  );
  await Deno.writeTextFile(root.at("node.xml"), `<node>${domains.join("")}</node>`);
  await using daemon = DaemonProcess.spawn(root, ["--libvirt-uri", `test://${root.at("node.xml")}`]);
  const env = { VIRTX_API_SERVER: await daemon.ready(), HOME: root.path };
  using server = new Server({
    endpoints: [env.VIRTX_API_SERVER],
    signal: new AbortController().signal,
    headers: {},
  });
  const cluster = new Cluster(server), rows: BenchRow[] = [];
  await runInProcess(`export ${root.at("files")}`, { env });
  for (let round = 0; round < ROUNDS; round++) {
    const began = performance.now();
    await forEachConcurrently(
      READS_AT_ONCE,
      await cluster.vms(),
      async ({ uuid }) => void await cluster.vm(uuid),
    );
    const fetched = performance.now();
    const { stdout, stderr } = await runInProcess(`apply ${root.at("files")}`, { env });
    if (!stdout.includes(` ${VMS} unchanged`)) throw new Error((stderr + stdout).slice(0, 1_000));
    const ms = performance.now() - fetched;
    rows.push(atMostTimes(5, "apply of 1,000 unchanged VMs", "ms", ms, "fetching them", fetched - began));
  }
  return [medianRow(rows)];
};
export default bench;
