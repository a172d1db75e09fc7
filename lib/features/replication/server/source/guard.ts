// SPDX-License-Identifier: GPL-2.0-or-later
import { errorDetail, isAway, VirtxError } from "../../../../model/error.ts";
import { objectionToStart } from "../../model/roles.ts";
import { type MessageLike, msg } from "../../../../model/message.ts";
import type { Remotes } from "../remotes/remotes.ts";
import type { Site } from "../common/site.ts";

const SUPERSEDED = msg`its replica was promoted, so this VM is outdated; see [virtx replica failback]`;
const SWITCHED_OVER = "it runs at the remote, and this cluster keeps its replica";

/**
 * Refuses the start of a replicated VM unless this cluster is known to be its source. It runs under the
 * VM's lock, as does the promise not to start it. Autostart gives up at `vm_on_other_host`, and retries after
 * `unavailable`.
 * @param cannot how the message begins
 */
export async function requireRightToStart(
  site: Site,
  remotes: Remotes,
  vm: string,
  cannot: MessageLike,
): Promise<void> {
  const final = (why: MessageLike): VirtxError => new VirtxError("vm_on_other_host", msg`${cannot}: ${why}`);
  const passing = (why: MessageLike): VirtxError =>
    new VirtxError("unavailable", msg`${cannot}: ${why}`, { retryAfterS: 10 });
  const { spec: record, flaw } = await site.replications.find(vm);
  if (flaw !== undefined) {
    throw final(msg`${flaw}; if its replica was not promoted, run [virtx replica delete --force ${vm}]`);
  }
  if (record === undefined) return;
  if (record.role === "superseded") throw final(SUPERSEDED);
  if (record.role === "replica") throw final(SWITCHED_OVER);
  if (record.role === "yielded") {
    // The periodic work may not have learned yet that the handover is over.
    const standing = await remotes.ask(record).catch((error) => {
      if (!(error instanceof VirtxError)) throw error;
    });
    if (standing && standing.generation > record.generation) {
      throw final(record.promise?.point === undefined ? SUPERSEDED : SWITCHED_OVER);
    }
  }
  if (record.role !== "source") throw passing("it is being handed over between this cluster and its remote");
  if (!record.isArmed) return;
  const remote = await remotes.withId(record.remote);
  const standing = await remotes.ask(record).catch((error) => {
    if (!isAway(error)) throw VirtxError.wrap(error, cannot);
    if (site.clock() < (remote?.downUntil ?? 0)) return undefined;
    if (record.settings.startalone) {
      return void site.log.warn("a VM may start without the answer of its remote", { vm });
    }
    const way = remote
      ? msg`[virtx remote confirm-down ${remote.name}]; or always allow that, with
        [virtx vm replicate ${record.name} --start-alone]`
      : msg`[virtx replica delete --force]`;
    throw passing(
      msg`its replica may have been promoted, and ${errorDetail(error)}; if you know it was not, run ${way}`,
    );
  });
  if (standing === undefined) return;
  // Not with the question: a storage that fails here must not be taken for a remote that is down.
  await remotes.recordAnswer(record, standing).catch((error) => {
    throw VirtxError.wrap(error, cannot);
  });
  const objection = objectionToStart(record.generation, standing);
  if (objection === "superseded") throw final(SUPERSEDED);
  if (objection === "promoting") throw passing("its replica is being promoted");
  if (objection === "rival") {
    throw passing(`remote "${remote?.name}" has this VM too; stop or delete it there`);
  }
}
