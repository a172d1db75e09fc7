// SPDX-License-Identifier: GPL-2.0-or-later
/** Starts and follows the rolling reboot that a host carries out. */
import type { Cluster } from "../../client/cluster.ts";
import { readAs } from "../../client/read.ts";
import { type BodyOf, requestFor } from "../../client/routes.ts";
import type { RebootedHost, RollingReboot } from "../../model/api.gen.ts";
import { isSilence, SILENT_MS } from "../../model/cluster/drain.ts";
import { VirtxError } from "../../model/error.ts";
import { delay } from "../../std/delay.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import { instantOrNull } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";
import { POLL_MS } from "./drain.ts";

/** Undefined if the server's version leaves the sequence to its clients. */
export async function beginReboot(
  cluster: Cluster,
  body: BodyOf<"POST /cluster/reboot">,
): Promise<RollingReboot | undefined> {
  try {
    return readAs("RollingReboot", (await cluster.change(requestFor("POST /cluster/reboot", { body }))).body);
  } catch (error) {
    if (error instanceof VirtxError && error.code === "not_found") return undefined;
    throw error;
  }
}

/** Whether a host's last drain is that of the rolling reboot. */
export function hasBegun({ hosts }: RollingReboot, uuid: string): boolean {
  return hosts.some(({ host, state }) => host === uuid && state !== "waiting" && state !== "starting");
}

/** Waits until a rolling reboot has ended or got far enough, also while the server reboots. */
export async function awaitReboot(
  { signal }: Context,
  cluster: Cluster,
  { id }: RollingReboot,
  isEnough: (reboot: RollingReboot) => boolean = () => false,
): Promise<RollingReboot> {
  for (let answered = performance.now();; await delay(POLL_MS, signal)) {
    const reboot = await cluster.call("GET /cluster/reboot").catch((error) => {
      if (signal.aborted || !isSilence(error) || performance.now() - answered > SILENT_MS) throw error;
    });
    if (!reboot) continue;
    if (reboot.id !== id) throw new VirtxError("conflict", "Another rolling reboot has replaced this one");
    if (reboot.state !== "running" || isEnough(reboot)) return reboot;
    answered = performance.now();
  }
}

/** One sentence about a rolling reboot. */
export function rebootSummary({ state, problem, by, hosts }: RollingReboot): string {
  const stage = { running: "is running", cancelled: "was cancelled" }[String(state)] ?? `has ${state}`;
  const done = hosts.filter(({ state }) => state === "done").length;
  return sanitize(
    `The rolling reboot by ${by} ${stage}: ${done} of ${hosts.length} done${problem && `; ${problem}`}.`,
  );
}

/** Prints the state of each host. Returns ok unless it has failed. */
export async function printReboot({ printer }: Context, reboot: RollingReboot): Promise<ExitCode> {
  const record = () => ({
    ...reboot,
    started: instantOrNull(reboot.started),
    ended: instantOrNull(reboot.ended),
    expires: instantOrNull(reboot.expires),
  });
  await printer.one({ name: ({ id }: RollingReboot) => id, record }, reboot, async () => {
    const table = await printer.table<RebootedHost>({
      columns: [
        { heading: "HOST", text: ({ name }) => name },
        { heading: "STATE", text: ({ state }) => state },
      ],
    }, reboot.hosts);
    return `${rebootSummary(reboot)}\n\n${table}`;
  });
  return reboot.state === "failed" ? ExitCode.refused : ExitCode.ok;
}
