// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { VirtxError } from "../../model/error.ts";
import { listed } from "../../std/listed.ts";
import type { Context } from "../core/command.ts";
import { sanitize } from "../output/sanitize.ts";
import type { Change } from "./change.ts";
import { canAsk, confirm } from "./prompt.ts";

/**
 * Makes an update. If the host refuses it for a loss, this asks the user, and makes it again.
 * @throws the refusal, unless the user accepts the loss
 */
export async function confirmingLosses<T>(
  context: Context,
  cluster: Cluster,
  change: Change,
  update: () => Promise<T>,
): Promise<T> {
  try {
    return await update();
  } catch (error) {
    if (!(error instanceof VirtxError) || error.code !== "unaccepted_loss" || !canAsk(context)) throw error;
    const { losses = [] } = await cluster.verdictOn(change, {
      headers: { "if-match": change.ifMatch ?? "*" },
    });
    const question = sanitize(`Change ${change.vm.name}, although ${listed(losses)}?`);
    if (losses.length > 0 && !await confirm(context, question, false)) throw error;
    cluster.server.acceptsLosses = losses.length > 0;
    return await update();
  }
}
