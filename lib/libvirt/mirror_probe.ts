// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Tests a QEMU executable for the defect `qemu_mirror_start`, which its version number does not reveal.
 *
 * A QEMU without a machine mirrors a tiny disk that has one cluster of data. A breakpoint holds the job's
 * first scan after it has passed the start of the disk, and a second cluster is written there. A correct QEMU
 * copies both.
 */
import { VirtxError } from "../model/error.ts";
import { runTool } from "../posix/run_tool.ts";
import { parseIfJson } from "../std/json.ts";

/** For about 1 MiB of images. The executable may not write to /tmp. */
const WORK_ROOT = "/run/virtxd";
const TIMEOUT_MS = 60_000;
const DISK_BYTES = 2 ** 30;
const CLUSTER_BYTES = 64 * 1024;
/** The first address of the second L2 table. Loading that table triggers the breakpoint. */
const SECOND_TABLE = 2 ** 29;

/** The images are in the working directory. */
const QEMU_ARGUMENTS: readonly string[] = [
  ...["-machine", "none", "-nodefaults", "-no-user-config", "-display", "none", "-qmp", "stdio"],
  // The breakpoint is in the base, because the held scan keeps its image locked against writes.
  ...["-drive", "if=none,id=base,read-only=on,driver=blkdebug,node-name=debug,image.filename=base"],
  ...["-drive", "if=none,id=disk,driver=qcow2,file.filename=top,backing.driver=qcow2,backing.file=debug"],
  // Without discard, QEMU would skip the scan and copy everything.
  ...["-blockdev", "driver=qcow2,node-name=copy,discard=unmap,file.driver=file,file.filename=copy"],
];

const QMP_COMMANDS: readonly object[] = [
  { execute: "qmp_capabilities" },
  qemuIo("base", "break l2_load scan"),
  { execute: "blockdev-mirror", arguments: { device: "disk", target: "copy", sync: "full" } },
  qemuIo("base", "wait_break scan"),
  qemuIo("disk", `write -q 0 ${CLUSTER_BYTES}`),
  qemuIo("base", "resume scan"),
];

/** The answer to a command, or an event. */
interface QmpMessage {
  readonly error?: { readonly desc: string };
  readonly event?: string;
  readonly data?: { readonly len?: number };
}

/**
 * Whether this QEMU tracks the writes that arrive during a mirror's first scan.
 * @throws if the test cannot be run
 */
export async function probeMirrorStart(executable: string): Promise<boolean> {
  const directory = await Deno.makeTempDir({ dir: WORK_ROOT, prefix: "mirror-probe-" });
  try {
    for (const image of ["top", "base", "copy"]) {
      await run("qemu-img", ["create", "-q", "-f", "qcow2", `${directory}/${image}`, `${DISK_BYTES}`]);
    }
    const write = `write -q ${SECOND_TABLE} ${CLUSTER_BYTES}`;
    await run("qemu-io", ["-f", "qcow2", "-c", write, `${directory}/base`]);
    return await mirroredBytes(executable, directory) === 2 * CLUSTER_BYTES;
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function run(program: string, args: readonly string[]): Promise<void> {
  const tool = { path: `/usr/bin/${program}`, from: "qemu-utils", timeoutMs: TIMEOUT_MS };
  const { code, stderr } = await runTool(tool, args);
  if (code !== 0) throw new VirtxError("refused", `Cannot prepare the test images: ${stderr}`);
}

/** Returns how many bytes the mirror has copied when it is ready. */
async function mirroredBytes(executable: string, cwd: string): Promise<number> {
  const qemu = new Deno.Command(executable, {
    args: [...QEMU_ARGUMENTS],
    cwd,
    clearEnv: true,
    stdin: "piped",
    stdout: "piped",
    stderr: "null",
  }).spawn();
  const kill = (): void => {
    try {
      qemu.kill("SIGKILL"); // it ignores SIGTERM while it waits for the breakpoint
    } catch {
      // It has ended.
    }
  };
  const timeout = setTimeout(kill, TIMEOUT_MS);
  const input = qemu.stdin.getWriter();
  try {
    await input.write(new TextEncoder().encode(QMP_COMMANDS.map((one) => JSON.stringify(one)).join("\n")));
    let output = "";
    for await (const text of qemu.stdout.pipeThrough(new TextDecoderStream())) {
      output += text;
      const messages = output.split("\n").map((line): QmpMessage => Object(parseIfJson(line)));
      const result = messages.find(({ error, event }) => error !== undefined || event === "BLOCK_JOB_READY");
      if (result?.error) throw new VirtxError("refused", `QEMU failed: ${result.error.desc}`);
      if (result) return result.data?.len ?? 0;
    }
    throw new VirtxError("refused", "QEMU ended before its mirror was ready");
  } finally {
    clearTimeout(timeout);
    kill();
    await Promise.allSettled([input.abort(), qemu.status]);
  }
}

function qemuIo(drive: string, command: string): object {
  return { execute: "human-monitor-command", arguments: { "command-line": `qemu-io ${drive} "${command}"` } };
}
