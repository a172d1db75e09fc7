// SPDX-License-Identifier: GPL-2.0-or-later
import { STREAM_OPERATION } from "../../model/disk_stream.ts";
import type { HostSurvey } from "./host_survey.ts";

/** The names of the VMs on this host whose disks are still being filled from a backup or an original. */
export async function unfinishedStreams(host: HostSurvey): Promise<readonly string[]> {
  const copies = (await host.runningOperations()).filter(({ op }) => op === STREAM_OPERATION);
  return [...host.ownVms(copies.map(({ vm }) => vm)), ...await host.vmsWithProblem("disk_copy_paused")];
}
