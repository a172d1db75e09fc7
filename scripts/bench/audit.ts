// SPDX-License-Identifier: GPL-2.0-or-later
import { hash } from "node:crypto";
import { ApiClient } from "../../lib/http/client.ts";
import type { AuditList } from "../../lib/model/api.gen.ts";
import { delay } from "../../lib/std/delay.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { SecuredDaemon } from "../../tests/support/secured_daemon.ts";
import { numberedUuid } from "../../tests/support/vm_info.ts";
import { EXECUTABLE } from "../executable.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";
import { cpuMs } from "./support/cpu_time.ts";
import { isBuilt } from "./support/executable.ts";
import { waitedMs } from "./support/stall.ts";

const FILES = 32;
const FILE_BYTES = 8 * 1024 * 1024;
const VMS = 10_000;

/** Reads all of a full audit log, while another client lists the VMs. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("a full audit log", "it needs root, and deno task build first");
    return [];
  }
  await using host = await SecuredDaemon.start({ executable: EXECUTABLE });
  using api = new ApiClient({ address: `unix:${host.socket}` });
  const { pid } = host.daemon;
  await fill(auditDirectory(pid));
  for (const path of ["/vms", "/audit"]) await api.request("GET", path);
  const rows: BenchRow[] = [];
  for (
    const [job, query] of [
      ["search", `target=${numberedUuid(7)}&limit=1000`],
      ["check", "check=true&limit=1"],
    ]
  ) {
    const cpuBefore = cpuMs(`/proc/${pid}`);
    const memoryBefore = await residentMiB(pid, "RssAnon");
    let peakMiB = memoryBefore;
    let longestMs = 0;
    let isReading = true;
    const watch = async (): Promise<void> => {
      // Leaves out the time in which other processes had the CPUs.
      const now = (): number => performance.now() - waitedMs() - waitedMs(`/proc/${pid}`);
      for (; isReading; await delay(10)) {
        const began = now();
        await api.request("GET", "/vms");
        longestMs = Math.max(longestMs, now() - began);
        peakMiB = Math.max(peakMiB, await residentMiB(pid, "RssAnon"));
      }
    };
    const reading = api.request("GET", `/audit?${query}`, undefined, { timeoutMs: 300_000 });
    const [{ body }] = await Promise.all([reading.finally(() => isReading = false), watch()]);
    const { items, flaw } = body as AuditList;
    if (items.length === 0 || flaw) throw new Error(`The ${job} has failed: ${flaw ?? "no entries"}`);
    const name = `${job} of a full audit log`;
    rows.push(
      { name: `${name}, CPU time`, value: cpuMs(`/proc/${pid}`) - cpuBefore, unit: "ms" },
      atMost(`${name}, slowest other request`, longestMs, "ms", 50),
      atMost(`${name}, memory growth`, peakMiB - memoryBefore, "MiB", 20),
    );
  }
  return rows;
};
export default bench;

/** The daemon keeps its newest file open. */
function auditDirectory(pid: number | undefined): string {
  const files = Array.from(
    Deno.readDirSync(`/proc/${pid}/fd`),
    ({ name }) => Deno.readLinkSync(`/proc/${pid}/fd/${name}`),
  );
  const file = files.find((path) => /audit\/\d+\.jsonl$/.test(path));
  if (file === undefined) throw new Error("virtxd has no audit log");
  return file.slice(0, file.lastIndexOf("/"));
}

async function fill(directory: string): Promise<void> {
  const event = {
    time: Date.now(),
    request: crypto.randomUUID(),
    who: "ci",
    from: "192.0.2.1",
    operation: "VmBoot",
  };
  let previous = "";
  let n = 1;
  for (let file = 0; file < FILES; file++) {
    const path = `${directory}/${String(n).padStart(12, "0")}.jsonl`;
    let text = "";
    for (; text.length < FILE_BYTES; n++) {
      const line = JSON.stringify({ n, ...event, target: numberedUuid(n % VMS), status: 204, previous });
      previous = hash("sha256", line);
      text += `${line}\n`;
    }
    await Deno.writeTextFile(path, text);
  }
}
