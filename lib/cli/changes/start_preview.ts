// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { VmItem } from "../../client/vms.ts";
import { warningIn } from "../../http/warning_text.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { refusalMessage } from "../../placement/ranking.ts";
import type { Change } from "./change.ts";
import { moveBody, placeStart, type StartTarget } from "./host_choice.ts";

/**
 * The dry run of one start, on the host that the real one would choose.
 * @throws VirtxError why it would be refused
 */
export async function previewStart(
  cluster: Cluster,
  vm: VmItem,
  start: Change,
  target: StartTarget,
  say: (text: string) => void,
): Promise<void> {
  // A host of the prototype has no tags. It would ignore dry_run and start the VM.
  if (!(await cluster.vm(vm.uuid)).tag) return;
  await placeStart(cluster, vm, target, {
    async start() {
      const warning = warningIn((await cluster.dryRun(start)).headers);
      if (warning !== "") say(warning);
    },
    async moveAndStart(host) {
      const body = { ...moveBody(start, host), start: Object(start.body ?? {}) };
      const verdicts = await cluster.call("POST /vms/{uuid}/runstate/migrate?dry_run=true", {
        uuid: vm.uuid,
        body,
      });
      const best = verdicts.find(({ fits }) => fits);
      if (best) return say(`would move to ${best.name} first`);
      const why = verdicts.length > 0 ? refusalMessage(verdicts) : msg`there is no other host`;
      throw new VirtxError("no_suitable_host", msg`Cannot migrate VM "${vm.name}": ${why}`);
    },
  });
}
