// SPDX-License-Identifier: GPL-2.0-or-later
/** The quorum, fence and journals that GFS2 needs. Nothing here touches a mount, which may be blocked. */
import { basename } from "node:path/posix";
import { counted } from "../cli/output/human.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import type { Libc } from "../posix/libc.ts";
import type { Mount } from "../posix/mounts.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { runTool, type Tool } from "../posix/run_tool.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { type Problem, Problems } from "../setup/problems.ts";
import { type CorosyncNode, corosyncQuorum, corosyncSettings } from "../storage/gfs2/corosync.ts";
import { DLM_CONFIG, type DlmFence, fencesOf, PACEMAKER_AGENT } from "../storage/gfs2/fence_config.ts";
import { attempt } from "./attempt.ts";

const DLM_TOOL: Tool = { path: "/usr/sbin/dlm_tool", from: "dlm-controld", timeoutMs: 20_000, answers: true };
const GFS2_EDIT: Tool = { path: "/usr/sbin/gfs2_edit", from: "gfs2-utils", timeoutMs: 20_000, answers: true };
const DLM_PID_FILE = "/run/dlm_controld/dlm_controld.pid";
/** The agents that the executable may run, to ask a device for the state of its host's power. */
const PROBED_AGENTS = ["fence_redfish", "fence_ipmilan"];
const AGENT_TIMEOUT_MS = 40_000;
/** The exit codes of an agent's `status` for "on" and "off". */
const POWER_STATES = [0, 2];
const MANUAL = 'see "A cluster with only a SAN" in the manual';

/** What happens if dlm_controld runs with one of these options set to 0. */
const REQUIRED_OPTIONS = {
  enable_fencing: "a lost host can go on writing to GFS2, and corrupt it",
  enable_startup_fencing: "a host that hangs while the others boot can go on writing to GFS2, and corrupt it",
  enable_quorum_fencing: "a host that is cut off can power the healthy ones off",
  enable_quorum_lockspace: "hosts that cannot reach each other can each use GFS2, and corrupt it",
  enable_plock: "QEMU does not notice if another host uses the same disk",
};

/** What the checks use of this host. */
export interface Gfs2Host {
  readonly kernel: Pick<Libc, "findKernelFile" | "kernelNames">;
  readonly run: typeof runTool;
  readonly read: (path: string) => Promise<string | undefined>;
  readonly stat: (path: string) => Promise<Pick<Deno.FileInfo, "mode" | "mtime"> | undefined>;
}

export interface Gfs2Findings {
  /** With these, any access to GFS2 can block. */
  readonly blocking: readonly Problem[];
  readonly others: readonly Problem[];
}

export function gfs2Host(kernel: Gfs2Host["kernel"]): Gfs2Host {
  return { kernel, run: runTool, read: readIfAny, stat: (path) => unlessMissing(Deno.stat(path)) };
}

/**
 * A check that fails or hangs is a finding of its own, and the others go on.
 * @param mounts those of /vms and its pools
 */
export async function gfs2Findings(host: Gfs2Host, mounts: readonly Mount[]): Promise<Gfs2Findings> {
  // Without the lock manager, GFS2 has local locks, which is reported as a flaw of the mount.
  const shared = mounts.filter(({ type, options }) => type === "gfs2" && !options.includes("localflocks"));
  if (shared.length === 0) return { blocking: [], others: [] };
  const blocking = new Problems();
  // An unknown quorum or fence counts as blocking: a process that then touches GFS2 may never end.
  const corosync = await attempt(blocking, "corosync", () =>
    blocking.unless(
      "journalctl -u corosync -n 20 shows why. GFS2 blocks on this host until it is rebooted",
      async () => ({ ...await corosyncSettings(host.run), quorum: await corosyncQuorum(host.run) }),
    ));
  if (corosync === undefined) return { blocking: blocking.found, others: [] };
  const { nodes, quorum, isAuthenticated } = corosync;
  if (!quorum.isQuorate) {
    blocking.add({
      what: `corosync has no quorum, with ${quorum.present} of ${quorum.expected} votes, so GFS2 is blocked`,
      todo: "start the missing hosts, or repair their network; corosync-quorumtool -s lists the members",
    });
  }
  blocking.add(...await attempt(blocking, "GFS2's pending fences", () => pendingFences(host, nodes)) ?? []);
  const others = new Problems();
  const check = async (
    what: string,
    find: () => readonly Problem[] | Promise<readonly Problem[]>,
  ): Promise<void> => {
    others.add(...await attempt(others, what, find) ?? []);
  };
  await check("GFS2's state", () => withdrawals(host.kernel));
  if (nodes.length > 1 && quorum.expected <= quorum.needed) {
    others.add({
      what: `corosync needs all ${quorum.expected} votes, so the loss of one host blocks GFS2 on the others`,
      todo: "set two_node: 1 in /etc/corosync/corosync.conf, or add a quorum device",
    });
  }
  if (!isAuthenticated) {
    others.add({
      what: "corosync has no key, so anybody on its network can have hosts fenced",
      todo: `set crypto_cipher and crypto_hash in /etc/corosync/corosync.conf, ${MANUAL}`,
    });
  }
  await check("dlm's options", () => optionProblems(host));
  await check("GFS2's fence devices", () => fenceProblems(host, nodes));
  await check(DLM_CONFIG, () => unreadConfig(host));
  for (const mount of shared) {
    await check(`the journals of ${mount.path}`, () => journalProblems(host, mount, nodes.length));
  }
  return { blocking: blocking.found, others: others.found };
}

async function pendingFences({ run }: Gfs2Host, nodes: readonly CorosyncNode[]): Promise<readonly Problem[]> {
  const { stdout } = await run(DLM_TOOL, ["status"]);
  if (!/^cluster nodeid /m.test(stdout)) {
    return [{
      what: "dlm_controld does not answer, so GFS2 cannot lock files or recover from the loss of a host",
      todo: "journalctl -u dlm -n 20 shows why; then reboot this host",
    }];
  }
  return Array.from(stdout.matchAll(/^fence (\d+) /gm), ([, id]) => {
    const name = nodes.find((node) => node.id === Number(id))?.name ?? `node ${id}`;
    return {
      what: `GFS2 is blocked until ${name} is fenced`,
      todo: `journalctl -u dlm -n 20 shows why that fails. Power ${name} off, and only then run ` +
        `dlm_tool fence_ack ${id} on each host`,
    };
  });
}

/** GFS2 withdraws from a file system after an I/O error or a sign of corruption. */
function withdrawals(kernel: Gfs2Host["kernel"]): readonly Problem[] {
  return kernel.kernelNames("/sys/fs/gfs2")
    .filter((name) => kernel.findKernelFile(`/sys/fs/gfs2/${name}/withdraw`)?.trim() === "1")
    .map((name) => ({
      what: `GFS2 has withdrawn from ${name}, so every access to it fails on this host`,
      todo: "journalctl -k -g gfs2 shows why. Repair the path to the LUN, and reboot this host",
    }));
}

async function optionProblems({ run }: Gfs2Host): Promise<readonly Problem[]> {
  const lines = (await run(DLM_TOOL, ["dump_config"])).stdout.split("\n");
  return Object.entries(REQUIRED_OPTIONS)
    .filter(([name]) => lines.some((line) => line.split(" ")[0] === `${name}=0`))
    .map(([name, harm]) => ({
      what: `dlm_controld runs with ${name}=0: ${harm}`,
      todo: `remove that from ${DLM_CONFIG} or /etc/default/dlm, then drain and reboot this host`,
    }));
}

async function fenceProblems(host: Gfs2Host, nodes: readonly CorosyncNode[]): Promise<readonly Problem[]> {
  const config = await host.read(DLM_CONFIG) ?? "";
  const problems = await Promise.all(nodes.map(async ({ id, name }) => {
    const fences = fencesOf(config, id);
    const reasons = fences.length === 0
      ? [`a section of ${DLM_CONFIG} has a line that does not belong to its device`]
      : await Promise.all(fences.map((fence) => fenceProblem(host, fence)));
    return reasons.filter((reason) => reason !== undefined).map((reason) => ({
      what: `GFS2 cannot rely on its fence for ${name}: ${reason}`,
      todo: `correct ${DLM_CONFIG}, ${MANUAL}`,
    }));
  }));
  return problems.flat();
}

async function fenceProblem(host: Gfs2Host, { agent, args }: DlmFence): Promise<string | undefined> {
  const name = basename(agent);
  if (name === PACEMAKER_AGENT) {
    const hasPacemaker = await isProgram(host, "/usr/sbin/pacemakerd");
    return hasPacemaker ? undefined : "it has no device, so its loss would block all other hosts";
  }
  if (name === "true") return `${agent} stops nothing, so a lost host can corrupt the file system`;
  if (/^virtxd?$/.test(name)) {
    return "this program needs /vms to fence, which is blocked until the fence is done";
  }
  const path = agent.includes("/") ? agent : `/usr/sbin/${agent}`;
  if (!await isProgram(host, path)) return `there is no program ${path}`;
  if (!PROBED_AGENTS.some((known) => path === `/usr/sbin/${known}`)) return undefined;
  const input = [...args.filter((word) => !/^(action|node)=/.test(word)), "action=status", ""].join("\n");
  try {
    const { code, stderr } = await host.run({
      path,
      from: "fence-agents",
      timeoutMs: AGENT_TIMEOUT_MS,
      input,
    }, []);
    return POWER_STATES.includes(code) ? undefined : `${name} cannot read its power state: ${stderr}`;
  } catch (error) {
    if (!(error instanceof VirtxError) || error.isDefect) throw error;
    return errorMessage(error);
  }
}

async function isProgram({ stat }: Gfs2Host, path: string): Promise<boolean> {
  return (((await stat(path))?.mode ?? 0) & 0o111) !== 0;
}

/** dlm_controld reads the devices of a node only when it first sees that node. */
async function unreadConfig({ stat }: Gfs2Host): Promise<readonly Problem[]> {
  const changed = (await stat(DLM_CONFIG))?.mtime;
  const started = (await stat(DLM_PID_FILE))?.mtime;
  if (!changed || !started || changed <= started) return [];
  return [{
    what: `${DLM_CONFIG} has changed since dlm_controld started, which still uses the old fence devices`,
    todo: "drain and reboot this host",
  }];
}

async function journalProblems({ run }: Gfs2Host, mount: Mount, hosts: number): Promise<readonly Problem[]> {
  const { stdout, stderr } = await run(GFS2_EDIT, ["-p", "jindex", mount.source]);
  const journals = new Set(stdout.match(/\bjournal\d+\b/g)).size;
  if (journals === 0) return [{ what: `Cannot count the journals of ${mount.path}: ${stderr}` }];
  if (journals >= hosts) return [];
  return [{
    what: `${mount.path} has ${
      counted(journals, "GFS2 journal")
    } for ${hosts} hosts, so not all can mount it`,
    todo: `gfs2_jadd -j ${hosts - journals} ${mount.path}`,
  }];
}
