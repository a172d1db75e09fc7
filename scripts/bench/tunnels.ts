// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "../../tests/lab/support/cli_host.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import {
  installSshServer,
  shareSshKey,
  startNativeGuest,
  virtxWithToken,
} from "../../tests/long/features/tunnels/support/native_guest.ts";
import { setUpForNetworks } from "../../tests/long/support/network_lab.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";

const FILE_MIB = 1024;
const LEAST_RATIO = 0.7;
const GUEST = "10.99.0.9";

/** `vm cp` from another machine through a TLS tunnel, against scp on the guest's own host. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("tunnels", "a lab needs root");
    return [];
  }
  await installSshServer();
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  await setUpForNetworks(lab);
  const client = await CliHost.set(LabCluster.running(lab), 1);
  const host = await CliHost.set(LabCluster.running(lab), 2);
  await shareSshKey(client, host);
  await client.must("virtx network create lan --subnet 10.99.0.0/24");
  await startNativeGuest(host, "web", "lan", GUEST);
  const virtx = await virtxWithToken(client, "bench", "--role operator", "virt2");
  for (const cli of [client, host]) await cli.must(`truncate --size ${FILE_MIB}M /var/tmp/data`);

  const daemon = "/proc/$(cat /run/virtxd.pid)";
  const peakMiB = async (): Promise<number> =>
    Number(await host.must(`awk '/^VmHWM/ { print $2 / 1024 }' ${daemon}/status`));
  const cpuS = async (): Promise<number> =>
    Number(await host.must(`awk '{ print ($14 + $15) / 100 }' ${daemon}/stat`));
  const compare = async (name: string, paths: string): Promise<BenchRow> => {
    const plain = await speed(host, `scp -oStrictHostKeyChecking=accept-new ${paths.replace("web", GUEST)}`);
    const value = await speed(client, `${virtx} vm cp ${paths}`);
    const ratio = value / plain;
    const target = { target: `≥ ${LEAST_RATIO} ×`, ok: ratio >= LEAST_RATIO };
    return {
      name: `vm cp: ${name}`,
      value,
      unit: "MiB/s",
      comparedTo: "scp",
      comparedValue: plain,
      ratio,
      ...target,
    };
  };

  const upload = "/var/tmp/data web:/var/tmp/copy";
  const peakBefore = await peakMiB();
  const cpuBefore = await cpuS();
  const unlimited = [
    await compare("upload", upload),
    await compare("download", "web:/var/tmp/data /var/tmp/copy"),
  ];
  const cpuPerGiB = (await cpuS() - cpuBefore) / 2;
  const peakWarm = await peakMiB();
  await host.must(
    "tc qdisc add dev $(ls /sys/class/net/vtx.lan/brif | grep vtn-) root tbf rate 1gbit burst 1mb latency 50ms",
  );
  return [
    ...unlimited,
    await compare("upload at 1 Gbit/s", upload),
    { name: "vm cp: daemon's CPU time per GiB", value: cpuPerGiB, unit: "s" },
    {
      name: "vm cp: growth of the daemon's peak memory, first 2 GiB",
      value: peakWarm - peakBefore,
      unit: "MiB",
    },
    atMost("vm cp: growth of the daemon's peak memory, third GiB", await peakMiB() - peakWarm, "MiB", 16),
  ];
};
export default bench;

async function speed(cli: CliHost, line: string): Promise<number> {
  const began = performance.now();
  await cli.must(line);
  return 1_000 * FILE_MIB / (performance.now() - began);
}
