// SPDX-License-Identifier: GPL-2.0-or-later
/** A compressed full backup, against qemu-img on all cores. CPU times say more on a busy machine. */
import { print } from "../progress.ts";
import { atMostTimes, type BenchRow } from "./row.ts";
import { backupBench, type BackupLab, DATA_MIB } from "./support/backup_lab.ts";
import { cpuMs } from "./support/cpu_time.ts";

const ROUNDS = Number(Deno.env.get("VIRTX_BENCH_RUNS") ?? 3);
const BACK_UP = "virtx vm backup --full --compress --pool /vms/ds/local";
const CONVERT = "qemu-img convert -t writeback -W -c -o compression_type=zstd -O qcow2 large.qcow2 bare";

interface Cost {
  readonly wallMs: number;
  readonly cpuMs: number;
}

export default backupBench("compressed backups", { pools: ["local"] }, async (lab) => {
  await lab.sh(`${BACK_UP} small`); // loads the daemon's code
  const rows: BenchRow[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    // qemu-img runs between the two, which swap places.
    const [first, last] = round % 2 === 0 ? ["running", "stopped"] as const : ["stopped", "running"] as const;
    const before = await backUp(lab, first);
    const bare = await costOf(lab, "qemu-img", CONVERT, []);
    await lab.sh("rm bare");
    for (const [state, ours] of [[first, before], [last, await backUp(lab, last)]] as const) {
      const name = `compressed backup of ${DATA_MIB} MiB, ${state}`;
      rows.push(
        atMostTimes(1.2, name, "ms", ours.wallMs, "qemu-img convert -c -W", bare.wallMs),
        atMostTimes(1.2, `${name}, CPU`, "ms", ours.cpuMs, "qemu-img convert -c -W", bare.cpuMs),
      );
    }
  }
  // The pair with the median ratio.
  return [...Map.groupBy(rows, ({ name }) => name).values()].flatMap((pairs) =>
    pairs.sort((a, b) => Number(a.ratio) - Number(b.ratio))[Math.floor(pairs.length / 2)] ?? []
  );
});

async function backUp(lab: BackupLab, state: "running" | "stopped"): Promise<Cost> {
  const daemon = `/proc/${lab.cluster.daemon(1).process.pid}`;
  if (state === "running") await lab.sh("virtx vm start large");
  const pids = (await lab.sh("pgrep 'libvirtd|qemu-system'")).split("\n");
  const cost = await costOf(lab, state, `${BACK_UP} large`, [
    daemon,
    ...pids.map((pid) => `${daemon}/root/proc/${pid}`),
  ]);
  if (state === "running") await lab.sh("virtx vm kill large --yes");
  await lab.sh("virtx backup delete large --all --yes");
  return cost;
}

/** @param servers the directories in /proc of the processes that work for the command */
async function costOf(
  { sh }: BackupLab,
  name: string,
  command: string,
  servers: readonly string[],
): Promise<Cost> {
  const serversMs = (): number => servers.reduce((sum, server) => sum + cpuMs(server), 0);
  const before = serversMs();
  const times = await sh(`TIMEFORMAT='%R %U %S'; { time ${command} > /dev/null 2>&3; } 3>&2 2>&1`);
  const [wallMs = NaN, userMs = NaN, systemMs = NaN] = times.split(" ").map((seconds) =>
    1_000 * Number(seconds)
  );
  const cost = { wallMs, cpuMs: userMs + systemMs + serversMs() - before };
  print(
    `${name}: ${wallMs.toFixed()} ms, CPU ${cost.cpuMs.toFixed()} ms, load ${
      Deno.loadavg()[0]?.toFixed(1)
    }\n`,
  );
  return cost;
}
