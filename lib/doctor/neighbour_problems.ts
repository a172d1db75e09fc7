// SPDX-License-Identifier: GPL-2.0-or-later
import { readAuthorities } from "../client/authority.ts";
import type { HostItem } from "../client/hosts.ts";
import { CLOCK_DIFFERENCE_MS } from "../cluster/watch/clock_comparison.ts";
import { isLetThrough } from "../libvirt/migration/reach.ts";
import { knockWithTls } from "../libvirt/migration/tls_reach.ts";
import { HostState } from "../model/enums.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import type { Credentials } from "../pki/credentials.ts";
import type { Problem } from "../setup/problems.ts";
import { unbracketed } from "../std/address.ts";
import { forEachConcurrently } from "../std/concurrently.ts";

/** How many hosts are tried at a time. */
const CONCURRENCY = 16;
/** How long another host may take to answer. */
const ANSWER_MS = 10_000;
/** The Date header of HTTP has whole seconds. */
const RESOLUTION_MS = 1_000;

/** What keeps VMs from migrating to the other hosts, and clocks that differ. */
export async function neighbourProblems(
  hosts: readonly HostItem[],
  credentials: Credentials,
): Promise<readonly Problem[]> {
  const problems: Problem[] = [];
  const active = hosts.filter(({ cstate, api }) => cstate === HostState.active && api !== "");
  await forEachConcurrently(CONCURRENCY, active, async ({ name, api }) => {
    const url = new URL(api);
    const hostname = unbracketed(url.hostname);
    problems.push(
      ...await orProblem(
        `VMs cannot migrate from here to ${name}`,
        () => knockWithTls(hostname, credentials),
      ),
    );
    if (!await isLetThrough(hostname)) {
      problems.push({
        what: `VMs cannot migrate from here to ${name}: a firewall drops traffic to its ports 49152 to 49215`,
        todo: `open them on ${name} for the hosts of the cluster`,
      });
    }
    problems.push(
      ...await orProblem(
        `The API of ${name} cannot be reached`,
        () => clockProblem(name, { hostname, port: Number(url.port) }),
      ),
    );
  });
  return problems;
}

async function clockProblem(
  name: string,
  at: { readonly hostname: string; readonly port: number },
): Promise<Problem | undefined> {
  const before = Date.now();
  const signal = AbortSignal.timeout(ANSWER_MS);
  const { now } = await readAuthorities(at, signal).catch((error) => {
    throw signal.aborted ? new VirtxError("timeout", `no answer within ${ANSWER_MS / 1_000} s`) : error;
  });
  if (now === undefined) return undefined;
  // The other host has read its clock at some moment between the two readings of ours.
  const ahead = now - Date.now(), behind = before - (now + RESOLUTION_MS);
  const difference = Math.max(ahead, behind);
  if (difference <= CLOCK_DIFFERENCE_MS) return undefined;
  return {
    what: `The clock of ${name} is ${Math.round(difference / 1_000)} s ${
      ahead > 0 ? "ahead of" : "behind"
    } this one`,
    todo: "timedatectl set-ntp true, on both",
  };
}

/** Runs a check. An expected error becomes a problem, with advice in its message. */
async function orProblem(
  what: string,
  check: () => Promise<Problem | void | undefined>,
): Promise<readonly Problem[]> {
  try {
    const problem = await check();
    return problem ? [problem] : [];
  } catch (error) {
    if (!(error instanceof VirtxError) || error.isDefect) throw error;
    return [{ what: `${what}: ${errorMessage(error)}` }];
  }
}
