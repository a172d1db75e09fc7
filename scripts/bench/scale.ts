// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { addAbsentHosts } from "../../tests/support/absent_hosts.ts";
import { runInProcess } from "../../tests/support/cli_in_process.ts";
import { run } from "../../tests/support/run.ts";
import { SecuredDaemon } from "../../tests/support/secured_daemon.ts";
import { countCalls, cpuSeconds } from "../../tests/support/traced.ts";
import { EXECUTABLE } from "../executable.ts";
import { until } from "../lab/until.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { startNfsDaemon } from "./support/nfs_daemon.ts";

const CREATE = "vm create --memory 64MiB --name";
const COMMANDS: Readonly<Record<string, string>> = {
  "create": `${CREATE} a --disk /vms/ds/a.qcow2,size=1MiB`,
  "snapshot": "snapshot create a s",
  "start with a snapshot": "vm start a",
  "kill": "vm kill a --yes",
  "snapshot delete": "snapshot delete a s --yes",
  "delete": "vm delete a --yes",
  "create with an existing disk": `${CREATE} b --disk path=/vms/ds/a.qcow2`,
  "create with a given MAC": `${CREATE} c --disk size=1MiB --net bridge=br0,mac=52:54:00:00:00:01`,
  "delete with its disks": "vm delete c --storage --yes",
};
/** By then a host has published its backing files, and dropped its cache of indexes. */
const ROUND_MS = 16_000;

/**
 * Single-VM operations beside 100 hosts with 100 signed definitions each, on libvirt's test driver. With
 * BENCH_NFS=1, beside 5 such hosts on real NFS instead, without signatures.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("10,000 VMs", "it needs root, and deno task build first");
    return [];
  }
  if (Deno.env.has("BENCH_NFS")) return await onNfs();
  let hosts: readonly string[] = [];
  await using host = await SecuredDaemon.start({
    executable: EXECUTABLE,
    prepare: async (root, authority) =>
      void (hosts = await addAbsentHosts(root, Array(100).fill(100), authority)),
  });
  const { root, daemon } = host, env = { VIRTX_API_SERVER: `unix:${host.socket}`, HOME: root.path };
  const here = (await daemon.line("monitoring")).host;
  const virtx = async (lines: string): Promise<void> => {
    for (const line of lines.split("; ")) {
      const { code, stderr } = await runInProcess(line, { env });
      if (code !== 0) throw new Error(`${line}: ${stderr}`);
    }
  };
  // The daemon reads the definitions of offline hosts after its start, which is no part of an operation.
  const isIdle = async () => await cpuSeconds(daemon.pid, () => delay(3_000)) < 0.1 || undefined;
  await until("the daemon to be idle", isIdle, 600_000);
  const rows: BenchRow[] = [];
  // Tracing costs CPU time, so each has its own pass.
  for (const isTraced of [false, true]) {
    for (const [what, line] of commands(root.at(`xml/${hosts[Number(isTraced)]}`), String(here))) {
      if (what.includes("with")) await delay(ROUND_MS);
      const name = `10,000 VMs: ${what}`;
      if (isTraced) {
        const count = await countCalls(daemon.pid, () => virtx(line));
        rows.push(
          atMost(`${name}, opens`, count("openat", root.path), "opens", 300),
          { name: `${name}, stats`, value: count("statx", root.path), unit: "stats" },
          { name: `${name}, fsyncs`, value: count("fsync", root.path), unit: "fsyncs" },
        );
      } else rows.push(atMost(`${name}, CPU`, await cpuSeconds(daemon.pid, () => virtx(line)), "s", 1));
    }
    await virtx("vm delete b --yes");
    await Deno.remove(root.at("ds/a.qcow2"));
  }
  const find = 'TIMEFORMAT="%U %S"; { time find "$0/ds" "$0/xml" -size +1G; } 2>&1';
  const [user = NaN, system = NaN] = (await run("bash", "-c", find, root.path)).split(" ").map(Number);
  rows.push({ name: "10,000 VMs: find(1) stats the same files, CPU", value: user + system, unit: "s" });
  return rows;
};
export default bench;

/** @param registry the directory of the host that loses a VM */
function commands(registry: string, here: string): [what: string, lines: string][] {
  const [file] = Deno.readDirSync(registry), lost = file?.name.replace(".xml", "");
  // Restarts.restart calls these two. The test driver has no leases, so HA itself cannot run.
  const restart = `vm register ${lost} --host ${here} --yes; vm start ${lost}`;
  return Object.entries({ ...COMMANDS, "HA restart, with its takeover": restart });
}

async function onNfs(): Promise<BenchRow[]> {
  let hosts: readonly string[] = [];
  await using daemon = await startNfsDaemon(async (root) =>
    hosts = await addAbsentHosts(root, Array(5).fill(100))
  );
  const rows: BenchRow[] = [];
  for (const [what, lines] of commands(`${daemon.exported}/xml/${hosts[0]}`, "virt1")) {
    const name = `NFS, 500 VMs: ${what}`, before = await daemon.requests();
    for (const line of lines.split("; ")) await daemon.virtx(line);
    const after = await daemon.requests();
    const count = (prefix: string): number =>
      after.entries().filter(([kind]) => kind.startsWith(prefix))
        .reduce((sum, [kind, now]) => sum + now - (before.get(kind) ?? 0), 0);
    rows.push(
      atMost(`${name}, OPEN`, count("OPEN"), "requests", 300),
      { name: `${name}, GETATTR`, value: count("GETATTR"), unit: "requests" },
      { name: `${name}, all`, value: count(""), unit: "requests" },
    );
  }
  return rows;
}
