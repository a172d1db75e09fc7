// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Imports: VMs move here from VMware or Proxmox, with one reboot each.
 *
 * server/guest/ extends the core's import of one VM. A plan (server/import_plans.ts) sends such imports in
 * the user's name, from a directory, vSphere (server/vsphere/) or Proxmox's nodes (server/proxmox/).
 * server/plans/cutover.ts has the steps of each VM, and their way back.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { VirtxError } from "../../model/error.ts";
import { IMPORT_FIELD } from "../../model/storage/ova.ts";
import { once } from "../../std/once.ts";
import { addLoginOperations, addPlanOperations } from "./routes/plans.ts";
import { addGuestImports } from "./server/guest/hooks.ts";
import type { ImportPlans } from "./server/import_plans.ts";
import { UnfinishedImports } from "./server/plans/unfinished.ts";

const RETRY_MS = 15_000;

export const importsFeature: ServerFeature<() => Promise<ImportPlans>> = {
  open({ core, context, api, every, on }) {
    addGuestImports(core);
    const records = once(async () => (await import("./server/plans/records.ts")).openRecords(core.tree));
    core.hooks.attachSteps.push(async (vm, xml, cannot) => {
      if (!xml.includes(IMPORT_FIELD)) return;
      const { requireUnreverted } = await import("./server/plans/start_check.ts");
      await requireUnreverted(await records(), vm, xml, cannot);
    });
    const stopping = new AbortController();
    const unfinished = new UnfinishedImports(context.directories.stateFile(core.hostUuid, "imports.json"));
    const load = once(async () => {
      const { ImportPlans } = await import("./server/import_plans.ts");
      return new ImportPlans({ core, context, routes: await api, unfinished, stopping: stopping.signal });
    });
    on(
      "stopping",
      () => stopping.abort(new VirtxError("interrupted", "virtxd is stopping; run the plan again")),
    );
    every(RETRY_MS, "finish an import", async () => {
      if ((await unfinished.all()).size > 0) await (await load()).finishInterrupted();
    });
    return load;
  },

  addRoutes(api, load) {
    addPlanOperations(api, load);
    addLoginOperations(api, load);
  },
};
