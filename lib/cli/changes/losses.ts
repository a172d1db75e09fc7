// SPDX-License-Identifier: GPL-2.0-or-later
/** Asks the user about the losses for which a host refuses a change. */
import type { Cluster } from "../../client/cluster.ts";
import { type ApiRequest, type Arguments, requestFor, type Route } from "../../client/routes.ts";
import type { Reply, RequestOptions } from "../../http/client.ts";
import { effectsIn } from "../../http/effects.ts";
import { ACCEPT_LOSSES } from "../../http/headers.ts";
import { effectSentences, isLoss } from "../../model/effect.ts";
import { VirtxError } from "../../model/error.ts";
import { listed } from "../../std/listed.ts";
import type { Context } from "../core/command.ts";
import { sanitize } from "../output/sanitize.ts";
import type { Change } from "./change.ts";
import { canAsk, confirm } from "./prompt.ts";

export function isUnacceptedLoss(error: unknown): boolean {
  return error instanceof VirtxError && error.code === "unaccepted_loss";
}

/** The losses for which the update of a VM would be refused. */
export async function lossesOfUpdate(cluster: Cluster, change: Change): Promise<readonly string[]> {
  const { losses = [] } = await cluster.verdictOn(change, { headers: { "if-match": change.ifMatch ?? "*" } });
  return losses;
}

/** The protections that VMs lose by the edit of an object, in sentences. */
export async function lossesOfEdit(cluster: Cluster, request: ApiRequest): Promise<readonly string[]> {
  const { headers } = await cluster.dryRun(request, { headers: { prefer: ACCEPT_LOSSES } });
  return effectSentences(effectsIn(headers).filter(isLoss));
}

/**
 * Makes an update. If the host refuses it for a loss, this asks the user, and makes it again.
 * @throws the refusal, unless the user accepts the loss
 */
export function confirmingLosses<T>(
  context: Context,
  cluster: Cluster,
  change: Change,
  update: () => Promise<T>,
): Promise<T> {
  return confirming(context, cluster, change.vm.name, () => lossesOfUpdate(cluster, change), update);
}

/** The same for the edit of a job, a firewall group or a network. */
export async function sendConfirmingLosses<R extends Route>(
  context: Context,
  name: string,
  route: R,
  ...input: Arguments<R, RequestOptions>
): Promise<Reply> {
  const cluster = await context.cluster();
  const findLosses = (): Promise<readonly string[]> =>
    lossesOfEdit(cluster, requestFor<R>(route, ...input as Arguments<R>));
  return await confirming(context, cluster, name, findLosses, () => cluster.send(route, ...input));
}

async function confirming<T>(
  context: Context,
  cluster: Cluster,
  name: string,
  findLosses: () => Promise<readonly string[]>,
  change: () => Promise<T>,
): Promise<T> {
  try {
    return await change();
  } catch (error) {
    if (!isUnacceptedLoss(error) || !canAsk(context)) throw error;
    const losses = await findLosses();
    const question = sanitize(`Change ${name}, although ${listed(losses)}?`);
    if (losses.length > 0 && !await confirm(context, question, false)) throw error;
    cluster.server.acceptsLosses = losses.length > 0;
    return await change();
  }
}
