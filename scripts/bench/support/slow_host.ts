// SPDX-License-Identifier: GPL-2.0-or-later
import { existsSync } from "node:fs";
import { delay } from "../../../lib/std/delay.ts";
import { runInProcess } from "../../../tests/support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../tests/support/daemon_process.ts";
import { run } from "../../../tests/support/run.ts";
import { TempDir } from "../../../tests/support/temp_dir.ts";
import { cpuSeconds, tracedDuring } from "../../../tests/support/traced.ts";
import { EXECUTABLE } from "../../executable.ts";
import { until } from "../../lab/until.ts";

/** The daemon only revalidates caches on a kernel with an NFS client, so its own namespace shows one. */
const AS_NFS_CLIENT = [
  ...["unshare", "--mount", "sh", "-ec"],
  'mount -t tmpfs modules /sys/module; mkdir /sys/module/nfs; exec "$0" "$@"',
];

/** After this long without a request, the previous command has left nothing to the background. */
const SETTLE_MS = 300;

/** What a command has cost. */
export interface Cost {
  /** The lines of slow_server.ts. */
  readonly requests: readonly string[];
  readonly inSequence: number;
  readonly ms: number;
  /** Of the daemon. */
  readonly cpuMs: number;
}

/** The executable on libvirt's test driver, with a model of NFS as /vms. */
export interface SlowHost extends AsyncDisposable {
  /** The directory behind the mount. The daemon sees new names in it, unless it has just missed them. */
  readonly exported: string;
  /** Runs a command in this process, and returns its output. */
  virtx(line: string): Promise<string>;
  cost(line: string): Promise<Cost>;
}

/** The daemon's periodic work falls into some rounds, and only ever adds requests. */
export function cheapest(rounds: readonly Cost[]): Cost {
  return rounds.reduce((best, cost) => cost.requests.length < best.requests.length ? cost : best);
}

/** @param delayMs of each request to the storage */
export async function startSlowHost(delayMs: number, executable: string = EXECUTABLE): Promise<SlowHost> {
  await using starting = new AsyncDisposableStack();
  const home = starting.use(await TempDir.create());
  const exported = starting.use(await daemonStorage());
  const root = starting.use(await daemonStorage({ forExecutable: true }));
  const log = home.at("requests");
  await Deno.remove(root.at("ds"));
  const server = import.meta.resolve("./slow_server.ts");
  const args = ["run", "-A", server, exported.path, root.path, String(delayMs), log];
  starting.use(new Deno.Command(Deno.execPath(), { args }).spawn());
  await until("the mount", () => Promise.resolve(existsSync(root.at("ds")) || undefined), 60_000);
  starting.defer(async () => void await run("umount", "--lazy", root.path));
  const daemon = starting.use(DaemonProcess.spawn(root, [], AS_NFS_CLIENT, executable));
  const env = { VIRTX_API_SERVER: await daemon.ready(), HOME: home.path };
  const virtx = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    if (code !== 0) throw new Error(`${line}: ${stderr}`);
    return stdout;
  };
  const cost = async (line: string): Promise<Cost> => {
    for (let bytes = -1; bytes < (bytes = Deno.statSync(log).size);) await delay(SETTLE_MS);
    let ms = 0;
    let cpuMs = 0;
    const lines = await tracedDuring(log, async () => {
      const began = performance.now();
      cpuMs = 1_000 * await cpuSeconds(daemon.pid, () => virtx(line));
      ms = performance.now() - began;
    });
    const requests = lines.filter(Boolean);
    return { requests, inSequence: new Set(requests.map((one) => parseInt(one))).size, ms, cpuMs };
  };
  const held = starting.move();
  return { exported: exported.path, virtx, cost, [Symbol.asyncDispose]: () => held.disposeAsync() };
}
