// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { runInProcess } from "../../tests/support/cli_in_process.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { SecuredDaemon } from "../../tests/support/secured_daemon.ts";
import { EXECUTABLE } from "../executable.ts";
import { atMost, type Bench } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { percentile } from "./support/stall.ts";

const WORK = ["a", "b", "c"].flatMap((vm) => [
  `vm create --name ${vm} --memory 64MiB --disk size=1MiB`,
  `snapshot create ${vm} s`,
  `vm start ${vm}`,
]);

/** The memory of a secured host on libvirt's test driver: the median of its second idle minute. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("memory at rest", "it needs root, and deno task build first");
    return [];
  }
  return await Promise.all(
    Object.entries({ "fresh": [], "after work": WORK }).map(async ([name, lines]) => {
      await using host = await SecuredDaemon.start({ executable: EXECUTABLE });
      const env = { VIRTX_API_SERVER: `unix:${host.socket}`, HOME: host.root.path };
      for (const line of lines) {
        const { code, stderr } = await runInProcess(line, { env });
        if (code !== 0) throw new Error(`${line}: ${stderr}`);
      }
      const samples: number[] = [];
      while (samples.length < 24) {
        await delay(5_000);
        samples.push(await residentMiB(host.daemon.pid, "RssAnon"));
      }
      return atMost(`anonymous memory, ${name}`, percentile(samples.slice(12), 0.5), "MiB", 50);
    }),
  );
};
export default bench;
