// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The two ways back: to plain libvirt, and to the previous release.
 *
 * 1. Find the dependencies that this host has. An obstacle ends the command, and so does a dry run.
 * 2. Remove the traces that need virtxd for that, such as those in the disks.
 * 3. Remove those on the host. For plain libvirt, virtxd is stopped first.
 */
import { Cluster } from "../../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../../client/endpoint.ts";
import { Server } from "../../client/server.ts";
import { VirtxError } from "../../model/error.ts";
import { STATE_DIRECTORY } from "../../model/paths.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import { PRIVATE } from "../changed_files.ts";
import { requireRoot } from "../examination.ts";
import { stopVirtxd } from "../host_removal.ts";
import { dismissHoldService } from "../lease_setup.ts";
import type { Report } from "../report.ts";
import { allOrNothing } from "../setup_tools.ts";
import { type Dependency, type Destination, type Trace } from "./dependency.ts";
import { findAll, type Finding } from "./findings.ts";
import { HostSurvey } from "./host_survey.ts";

/** Exists from the stop of virtxd to the last removal, so that an interrupted run can go on. */
const UNINSTALLING = `${STATE_DIRECTORY}/uninstalling`;

export interface UninstallRun {
  readonly destination: Destination;
  readonly dependencies: readonly Dependency[];
  readonly report: Report;
  /** Shows the findings, and returns whether to go on. An obstacle stops the command in any case. */
  readonly review: (findings: readonly Finding[]) => Promise<boolean>;
}

/** Returns whether the traces are gone. It can be repeated after an interruption. @throws VirtxError */
export async function uninstall(run: UninstallRun): Promise<boolean> {
  requireRoot();
  const { destination, report } = run;
  const dependencies = run.dependencies.filter(({ matters }) => matters === destination);
  const traces = dependencies.filter((one) => one.kind === "trace");
  using server = new Server({
    endpoints: DEFAULT_ENDPOINTS,
    signal: new AbortController().signal,
    headers: {},
  });
  const cluster = new Cluster(server);
  const host = await survey(cluster, destination);
  const findings = host ? await findAll(dependencies, host) : [];
  if (!await run.review(findings) || findings.some(isObstacle)) return false;
  if (host) await removeWithVirtxd(cluster, dependencies, report);
  await removeFromHost(traces, destination, report);
  return true;
}

export function isObstacle({ kind }: Finding): boolean {
  return kind === "obstacle";
}

/** Undefined if an interrupted run has stopped virtxd already. */
async function survey(cluster: Cluster, destination: Destination): Promise<HostSurvey | undefined> {
  try {
    return await HostSurvey.begin(cluster);
  } catch (error) {
    if (!(error instanceof VirtxError) || error.code !== "no_server") throw error;
    if (destination === "libvirt" && await readIfAny(UNINSTALLING) !== undefined) return undefined;
    const message = "virtxd must be running, to find what depends on it. Start it: systemctl start virtxd";
    throw new VirtxError("unavailable", message, { cause: error });
  }
}

/** Checks again, since the question may have been open for a long time. */
async function removeWithVirtxd(
  cluster: Cluster,
  dependencies: readonly Dependency[],
  report: Report,
): Promise<void> {
  const host = await HostSurvey.begin(cluster);
  const findings = await findAll(dependencies.filter(({ kind }) => kind !== "warning"), host);
  const obstacle = findings.find(isObstacle);
  if (obstacle) throw new VirtxError("conflict", `There is a new obstacle: ${obstacle.what}. Run this again`);
  for (const trace of dependencies) {
    if (trace.kind !== "trace" || !trace.remove) continue;
    await trace.remove(host);
    report.step("removed", trace.what);
  }
}

async function removeFromHost(traces: readonly Trace[], to: Destination, report: Report): Promise<void> {
  await allOrNothing(report, async (tools) => {
    if (to === "libvirt") {
      await tools.files.write(UNINSTALLING, "", PRIVATE);
      await stopVirtxd(tools);
      await dismissHoldService();
    }
    for (const trace of traces) await trace.removeStopped?.(tools);
    await tools.files.remove(UNINSTALLING);
  });
}
