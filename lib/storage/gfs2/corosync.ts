// SPDX-License-Identifier: GPL-2.0-or-later
/** What the running corosync says about the cluster that GFS2 depends on. */
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { runTool, type Tool } from "../../posix/run_tool.ts";

const TOOL = { from: "corosync", timeoutMs: 20_000, answers: true };
const CMAPCTL: Tool = { ...TOOL, path: "/usr/sbin/corosync-cmapctl" };
const QUORUMTOOL: Tool = { ...TOOL, path: "/usr/sbin/corosync-quorumtool" };

export interface CorosyncNode {
  readonly id: number;
  readonly name: string;
}

export interface CorosyncSettings {
  readonly nodes: readonly CorosyncNode[];
  /** How long it takes to notice a dead node and to agree on the members: the token and consensus times. */
  readonly detectionS: number;
  readonly isAuthenticated: boolean;
}

export interface Quorum {
  /** The votes of all configured nodes, and of a quorum device. */
  readonly expected: number;
  readonly present: number;
  readonly needed: number;
  readonly isQuorate: boolean;
}

/** @throws VirtxError unavailable if corosync does not run */
export async function corosyncSettings(run: typeof runTool = runTool): Promise<CorosyncSettings> {
  const { stdout, stderr } = await run(CMAPCTL, []);
  const keys = new Map(
    Array.from(stdout.matchAll(/^(\S+) \(\w+\) = (.*)$/gm), ([, key = "", value = ""]) => [key, value]),
  );
  // The runtime values include what corosync adds for each node.
  const detectionMs = Number(keys.get("runtime.config.totem.token")) +
    Number(keys.get("runtime.config.totem.consensus"));
  if (Number.isNaN(detectionMs)) throw noAnswer(stderr);
  const nodes = [...keys].filter(([key]) => /^nodelist\.node\.\d+\.nodeid$/.test(key)).map(([key, id]) => ({
    id: Number(id),
    name: keys.get(key.replace(/nodeid$/, "name")) ?? `node ${id}`,
  }));
  const isAuthenticated = (keys.get("totem.crypto_hash") ?? "none") !== "none";
  return { nodes, detectionS: Math.ceil(detectionMs / 1_000), isAuthenticated };
}

/** @throws VirtxError unavailable if corosync does not run */
export async function corosyncQuorum(run: typeof runTool = runTool): Promise<Quorum> {
  const { stdout, stderr } = await run(QUORUMTOOL, ["-s"]);
  const votes = (label: string): number => {
    const count = new RegExp(`^${label}: +(\\d+)`, "m").exec(stdout)?.[1];
    if (count === undefined) throw noAnswer(stderr);
    return Number(count);
  };
  return {
    expected: votes("Expected votes"),
    present: votes("Total votes"),
    needed: votes("Quorum"),
    isQuorate: /^Quorate: +Yes/m.test(stdout),
  };
}

function noAnswer(stderr: string): VirtxError {
  return new VirtxError("unavailable", msg`corosync does not answer: ${stderr || "it has printed nothing"}`);
}
