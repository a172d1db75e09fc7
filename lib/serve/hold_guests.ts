// SPDX-License-Identifier: GPL-2.0-or-later
/** The service virtxd-hold, which keeps leased guests running while no host has /vms. See ha-proof.md. */
import { keepMemoryLow } from "../daemon/memory.ts";
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { HoldFiles, type HoldPlan } from "../lease/hold/hold_files.ts";
import { Holder } from "../lease/hold/holder.ts";
import { HoldSocket } from "../lease/hold/messages.ts";
import { processId } from "../lease/hold/processes.ts";
import { HOLD_PORT } from "../model/lease.ts";
import { Libc } from "../posix/libc.ts";
import { programPath } from "../posix/program_path.ts";
import { inBackground } from "../std/background.ts";
import { settlesWithin } from "../std/timeout.ts";
import { openServiceLog } from "./service_log.ts";

/** The pause after a step that has failed, and between the steps while the service stops. */
const RETRY_S = 0.5;

/**
 * `virtxd --hold-guests DIRECTORY`. It returns when it is stopped, or once it holds no guest and is outdated.
 * virtxd then starts another.
 */
export async function holdGuests(directory: string): Promise<void> {
  const log = openServiceLog();
  // Its death during a hold would reset the host.
  addEventListener("error", (event) => {
    event.preventDefault();
    logFailure(log, "error", "the hold service has met an error", event.error);
  });
  using lock = await Deno.open(`${directory}/hold.lock`, { write: true, create: true, mode: 0o600 });
  using libc = Libc.open();
  using _memory = keepMemoryLow(libc);
  const files = new HoldFiles(directory);
  const plan = files.plan.read();
  const service = processId(libc, Deno.pid);
  if (!await lock.tryLock(true) || plan === undefined || service === undefined) return;
  using socket = listen(plan, log);
  const holder = new Holder({ files, socket, service, libc, log }, plan);
  if (socket) inBackground(answerAll(socket, holder));

  const program = await programPath();
  const footing = footingOf(program, plan);
  const stopped = Promise.withResolvers<void>();
  let isStopped = false;
  Deno.addSignalListener("SIGTERM", () => {
    isStopped = true;
    stopped.resolve();
  });
  for (;;) {
    let pauseS = RETRY_S;
    try {
      if (isStopped) holder.giveUp();
      pauseS = await holder.step();
      const latest = files.plan.read();
      if (holder.isIdle && (isStopped || footingOf(program, latest) !== footing)) return;
      if (latest !== undefined) holder.plan = { ...latest, timing: plan.timing };
    } catch (error) {
      reportError(error);
    }
    await settlesWithin(1_000 * pauseS, isStopped ? Promise.withResolvers().promise : stopped.promise);
  }
}

/** Without a socket it gets no promises, but still kills the guests that an earlier process has held. */
function listen({ address, key }: HoldPlan, log: Logger): HoldSocket | undefined {
  try {
    return address === undefined ? undefined : new HoldSocket(address, HOLD_PORT, key);
  } catch (error) {
    logFailure(log, "error", "cannot listen for other hosts", error, { address, port: HOLD_PORT });
    return undefined;
  }
}

async function answerAll(socket: HoldSocket, holder: Holder): Promise<void> {
  for await (const [message, { hostname, port }] of socket.messages()) {
    try {
      const answer = holder.hear(message);
      if (answer !== undefined) await socket.send(answer, hostname, port);
    } catch (error) {
      reportError(error);
    }
  }
}

/** What must not change under a process. After a downgrade, virtxd would not keep its promises. */
function footingOf(program: string, plan: HoldPlan | undefined): string {
  try {
    const { ino, mtime } = Deno.statSync(program);
    return JSON.stringify([ino, mtime, plan?.address, plan?.key, plan?.timing]);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return "removed";
    throw error;
  }
}
