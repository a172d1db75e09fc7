// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import { GFS2_RECOVERY_S } from "../mount_flaws.ts";
import { type CorosyncSettings, corosyncSettings } from "./corosync.ts";
import { DLM_CONFIG, fenceDelayS, fencesOf } from "./fence_config.ts";

/** How long GFS2 blocks the other hosts when one dies. @param config the text of dlm.conf */
export function gfs2StallS({ nodes, detectionS }: CorosyncSettings, config: string): number {
  const delays = nodes.flatMap(({ id }) => fencesOf(config, id).map(fenceDelayS));
  return detectionS + Math.max(0, ...delays) + GFS2_RECOVERY_S;
}

/** The same with this host's settings. Undefined if corosync does not answer, which `doctor` reports. */
export async function configuredGfs2StallS(): Promise<number | undefined> {
  try {
    return gfs2StallS(await corosyncSettings(), await readIfAny(DLM_CONFIG) ?? "");
  } catch (error) {
    if (error instanceof VirtxError && !error.isDefect) return undefined;
    throw error;
  }
}
