// SPDX-License-Identifier: GPL-2.0-or-later
/** The fence devices of dlm.conf(5), with which the lock manager of GFS2 stops a lost node. */
export const DLM_CONFIG = "/etc/dlm/dlm.conf";

/** What dlm_controld runs for a node that has no device. It hands the work to Pacemaker. */
export const PACEMAKER_AGENT = "dlm_stonith";

export interface DlmFence {
  /** A path, or a name in PATH. */
  readonly agent: string;
  /** The agent's `key=value` words. They include passwords. */
  readonly args: readonly string[];
}

/** The devices that dlm_controld tries for a node, in their order. */
export function fencesOf(config: string, node: number): readonly DlmFence[] {
  const fences: DlmFence[] = [];
  let device: (DlmFence & { readonly name: string }) | undefined;
  for (const line of config.split("\n")) {
    // dlm_controld ignores an indented line, which also ends a device's section, like an empty one.
    const [keyword = "", name = "", ...rest] = line.trimEnd().split(/\s+/);
    if (keyword === "fence_all") return [{ agent: name, args: rest }];
    if (keyword === "") device = undefined;
    // Within a section, the next device is an error, and dlm_controld drops all devices of the node.
    else if (device && !/^(#|connect$|unfence$)/.test(keyword)) return [];
    else if (keyword === "device") device = { name, agent: rest[0] ?? "", args: rest.slice(1) };
    else if (keyword === "connect" && device) {
      if (name !== device.name) return [];
      if (rest.includes(`node=${node}`)) {
        fences.push({ agent: device.agent, args: [...device.args, ...rest] });
      }
    }
  }
  return fences.length > 0 ? fences : [{ agent: PACEMAKER_AGENT, args: [] }];
}

/** How long an agent waits before it acts, so that one of two nodes wins when they fence each other. */
export function fenceDelayS({ args }: DlmFence): number {
  return Number(args.findLast((word) => /^delay=\d+$/.test(word))?.slice("delay=".length) ?? 0);
}
