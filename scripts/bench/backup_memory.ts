// SPDX-License-Identifier: GPL-2.0-or-later
/** Whether the daemon's memory grows with the data that it compresses, folds and restores. */
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { print } from "../progress.ts";
import { atMostTimes } from "./row.ts";
import { backupBench, type BackupLab } from "./support/backup_lab.ts";

export default backupBench("the memory for backups", { pools: [] }, async (lab) => {
  const small = await peakMiB(lab, "small");
  const large = await peakMiB(lab, "large");
  return [atMostTimes(1.1, "peak memory for backups", "MiB", large, "a tenth of the data", small)];
});

/** Each VM gets a new daemon. */
async function peakMiB({ cluster, sh }: BackupLab, vm: string): Promise<number> {
  const steps = {
    start: `virtx vm start ${vm}`,
    backups: `virtx vm backup ${vm} --compress; virtx backup list ${vm} -o name > full
      virtx vm backup ${vm} --compress --incremental`,
    fold: `virtx backup delete ${vm} $(< full) --fold --yes`,
    "live restore": `virtx backup restore ${vm} --live --name ${vm}-copy
      copy=$(virtx vm get ${vm}-copy -o 'template={uuid}')
      while virsh dumpxml --inactive $copy | grep -q virtxd-streams; do sleep 2; done`,
  };
  const { process: { pid } } = await cluster.startDaemon(1);
  await Deno.writeTextFile(`/proc/${pid}/clear_refs`, "5"); // resets the peak
  for (const [name, script] of Object.entries(steps)) {
    await sh(script);
    print(`${vm}, peak after the ${name}: ${(await residentMiB(pid, "VmHWM")).toFixed()} MiB\n`);
  }
  return await residentMiB(pid, "VmHWM");
}
