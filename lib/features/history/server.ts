// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * History: a year of averages for VMs, hosts, pools and the cluster, in one small file each on /vms.
 *
 * Each host records itself, its guests and its local pools, and one host the cluster and the shared pools
 * (server/sources.ts). Samples wait in memory, and are written in batches (server/recorder.ts). A VM's file
 * is named after its UUID, so its next host simply goes on with it (model/history_file.ts). Requests go to
 * the host that records the subject, because that has the latest minutes.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { addHistoryOperations } from "./routes/history.ts";
import { HistoryService } from "./server/service.ts";

const SAMPLE_MS = 15_000;

export const historyFeature: ServerFeature<{ readonly history: HistoryService }> = {
  open(host) {
    const history = new HistoryService(host);
    const { every, core: { inventory, hostUuid } } = host;
    host.resources.use(inventory.watch({
      claim(owner, vm, claim) {
        if (owner === hostUuid && claim === undefined) history.noteDeparture(vm);
      },
    }));
    host.resources.use({ [Symbol.asyncDispose]: () => history.close() });
    // Two jobs, so that storage that hangs does not stop the sampling.
    every(SAMPLE_MS, "take samples for the history", () => history.sample(), { keepsPace: true });
    every(SAMPLE_MS, "write the history", () => history.maintain());
    return { history };
  },

  addRoutes: (api, { history }) => addHistoryOperations(api, history),
};
