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
import { shortFailure } from "../core/failure.ts";
import { Interrupted } from "../core/interrupts.ts";
import { instantOrNull } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";
import { POLL_MS } from "./drain.ts";

const STOP_MS = 10_000;
const HOW_TO_STOP = "To stop it: virtx cluster reboot --cancel";

/**
 * Waits for the answer even after Ctrl-C, because the server would begin all the same, and
 * {@link stopReboot} must come after that.
 */
export async function beginReboot(
  context: Context,
  cluster: Cluster,
  body: BodyOf<"POST /cluster/reboot">,
): Promise<RollingReboot> {
  context.signal.throwIfAborted();
  const request = requestFor("POST /cluster/reboot", { body });
  try {
    const reply = await despiteInterrupt(context, (signal) => cluster.change(request, { signal }));
    return readAs("RollingReboot", reply.body);
  } catch (error) {
    if (error instanceof Interrupted) context.err.line(`The rolling reboot may have begun. ${HOW_TO_STOP}`);
    throw error;
  }
}

/** Keeps further hosts from rebooting when the command ends early, and tells the user. Never throws. */
export async function stopReboot(context: Context, cluster: Cluster, { id }: RollingReboot): Promise<void> {
  try {
    await despiteInterrupt(context, async (signal) => {
      const options = { signal, timeoutMs: STOP_MS };
      const now = await cluster.call("GET /cluster/reboot", options);
      const hasMore = now.hosts.some(({ host }) => !hasBegun(now, host));
      if (now.id !== id || now.state !== "running" || !hasMore) return;
      await cluster.change(requestFor("DELETE /cluster/reboot"), options);
      context.err.line("The rolling reboot is cancelled: no further host begins.");
    });
  } catch (error) {
    context.err.line(`Cannot cancel the rolling reboot: ${shortFailure(error)}. ${HOW_TO_STOP}`);
  }
}

/** Runs requests that outlast Ctrl-C and --timeout. Only another Ctrl-C aborts them. */
async function despiteInterrupt<T>(
  { interrupts, signal }: Context,
  requests: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const insisted = new AbortController();
  using _diverted = interrupts.divert(() =>
    signal.aborted ? insisted.abort(new Interrupted()) : interrupts.abort()
  );
  return await requests(insisted.signal);
}

/** Whether a host's last drain is that of the rolling reboot. */
export function hasBegun({ hosts }: RollingReboot, uuid: string): boolean {
  return hosts.some(({ host, state }) => host === uuid && state !== "waiting" && state !== "starting");
}

/**
 * Waits until a rolling reboot has ended or got far enough, also while the server reboots.
 * @param allowed how many hosts may begin, if it is attended
 */
export async function awaitReboot(
  { signal }: Context,
  cluster: Cluster,
  { id }: RollingReboot,
  isEnough: (reboot: RollingReboot) => boolean = () => false,
  allowed: number = 0,
): Promise<RollingReboot> {
  const poll = async (): Promise<RollingReboot> => {
    const now = await cluster.call("GET /cluster/reboot");
    if (now.id === id && allowed > (now.allowed ?? Infinity)) {
      await cluster.change(requestFor("POST /cluster/reboot/continue", { body: { id, allowed } }));
    }
    return now;
  };
  for (let answered = performance.now();; await delay(POLL_MS, signal)) {
    const reboot = await poll().catch((error) => {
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
