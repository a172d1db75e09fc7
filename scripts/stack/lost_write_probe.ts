// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Finds out whether this machine's QEMU loses the writes that arrive while a mirror first scans its disk
 * (QEMU's issue 3273). It asks QEMU alone, since a version number does not show a backported fix, and virtxd
 * avoids the defect.
 */
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { must } from "../command.ts";
import { QEMU } from "../lab/packaging.ts";

/**
 * The scan reads one L2 table for each 512 MiB that has data. These limits make it last about two seconds.
 */
const L2_TABLES = 40;
const READS_PER_SECOND = 20;

/** Each write gets a cluster of its own, near the start of the disk, which the scan has passed already. */
const CLUSTER_BYTES = 64 * 1024;
const WRITES_MAX = 10;
const BYTE = "a5";
const TIMEOUT_SECONDS = 120;

export interface ProbeResult {
  /** The number of writes that QEMU acknowledged during the scan. */
  readonly written: number;
  /** How many of them are missing after the job. */
  readonly lost: number;
}

interface BlockJob {
  /** The amount of work, which is 0 until the scan has ended. */
  readonly len: number;
  readonly ready: boolean;
}

/** Sends a QMP command, and returns its result. */
type Monitor = <T>(command: string, parameters?: object) => Promise<T>;

/** Merges an overlay into its base while writing to it, and then looks for the writes in the base. */
export async function probeLostWrites(): Promise<ProbeResult> {
  const directory = await Deno.makeTempDir({ prefix: "virtxd-probe-" });
  try {
    await createImages(directory);
    const offsets = await withQemu(directory, commitWhileWriting);
    // The first write may precede the scan, and so proves nothing.
    if (offsets.length < 2) throw new Error("QEMU ended its scan before the probe could write during it");
    let lost = 0;
    for (const offset of offsets) {
      const dump = await must(["qemu-io", "-r", "-c", `read -v ${offset} 4`, "base.qcow2"], {
        cwd: directory,
      });
      if (!dump.includes(` ${BYTE}`.repeat(4))) lost++;
    }
    return { written: offsets.length, lost };
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function createImages(cwd: string): Promise<void> {
  const create = ["qemu-img", "create", "-q", "-f", "qcow2"];
  await must([...create, "base.qcow2", `${(L2_TABLES + 1) * 512}M`], { cwd });
  await must([...create, "-b", "base.qcow2", "-F", "qcow2", "overlay.qcow2"], { cwd });
  const writes = Array.from({ length: L2_TABLES }, (_, n) => ["-c", `write -q ${(n + 1) * 512}M 4k`]);
  await must(["qemu-io", "-t", "unsafe", ...writes.flat(), "overlay.qcow2"], { cwd });
}

/** Returns the offsets of the writes that were acknowledged during the scan. */
async function commitWhileWriting(monitor: Monitor): Promise<number[]> {
  const job = async () => (await monitor<BlockJob[]>("query-block-jobs"))[0];
  const offsets: number[] = [];
  await monitor("block-commit", { device: "disk" });
  while (offsets.length < WRITES_MAX) {
    const offset = offsets.length * CLUSTER_BYTES;
    const write = `qemu-io disk "write -q -P 0x${BYTE} ${offset} 512"`;
    const error = await monitor<string>("human-monitor-command", { "command-line": write });
    if (error !== "") throw new Error(`QEMU cannot write to the probe's disk: ${error.trim()}`);
    if ((await job())?.len !== 0) break;
    offsets.push(offset);
  }
  while (!(await job())?.ready) await sleep(50);
  await monitor("block-job-complete", { device: "disk" });
  while (await job() !== undefined) await sleep(50);
  const [disk] = await monitor<{ inserted: { file: string } }[]>("query-block");
  if (disk?.inserted.file.includes("overlay") !== false) {
    throw new Error("QEMU did not merge the probe's disk");
  }
  return offsets;
}

/** Runs a task against a QEMU that has no machine, and the overlay as its drive `disk`. */
async function withQemu<T>(cwd: string, task: (monitor: Monitor) => Promise<T>): Promise<T> {
  const drive = [
    "if=none,id=disk,driver=qcow2,cache.no-flush=on",
    "file.driver=throttle,file.throttle-group=slow,file.file.filename=overlay.qcow2",
    "backing.driver=qcow2,backing.file.filename=base.qcow2",
  ].join(",");
  await using qemu = new Deno.Command("timeout", {
    args: [
      ...[
        String(TIMEOUT_SECONDS),
        QEMU,
        "-machine",
        "none",
        "-nodefaults",
        "-display",
        "none",
      ],
      ...[
        "-object",
        `throttle-group,id=slow,x-iops-read=${READS_PER_SECOND}`,
        "-drive",
        drive,
        "-qmp",
        "stdio",
      ],
    ],
    cwd,
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const input = qemu.stdin.getWriter();
  const lines = createInterface({ input: Readable.from(qemu.stdout) })[Symbol.asyncIterator]();
  const monitor: Monitor = async (command, parameters = {}) => {
    await input.write(
      new TextEncoder().encode(`${JSON.stringify({ execute: command, arguments: parameters })}\n`),
    );
    for (;;) {
      const { done, value } = await lines.next();
      if (done) throw new Error(`QEMU ended before it answered ${command}`);
      const message = JSON.parse(value);
      if ("error" in message) throw new Error(`QEMU refused ${command}: ${message.error.desc}`);
      if ("return" in message) return message.return;
    }
  };
  await monitor("qmp_capabilities");
  const result = await task(monitor);
  await monitor("quit");
  await qemu.status;
  return result;
}
