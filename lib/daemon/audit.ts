// SPDX-License-Identifier: GPL-2.0-or-later
import { AuditCopies } from "../access/audit_copies.ts";
import { AuditTrail } from "../access/audit_trail.ts";
import { Auditing } from "../api/pipeline/auditing.ts";
import { showDomain } from "../domain_xml/show.ts";
import { poolId } from "../model/storage/pool.ts";
import { Coalescer } from "../std/coalescer.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { Core } from "./feature.ts";
import { periodicJobs } from "./periodic_jobs.ts";
import type { StartContext } from "./start_context.ts";
import { step } from "./start_failure.ts";

const COPY_MS = 30_000;
/** How long the daemon's end waits for the last copy. */
const LAST_COPY_MS = 1_000;

/** Opens this host's audit log, and keeps its copy on the shared storage up to date. @throws StartFailure */
export async function openAudit(
  held: AsyncDisposableStack,
  context: StartContext,
  { hostUuid, inventory, monitor, operations, poolWatch, storage, tree }: Core,
): Promise<{ readonly trail: AuditTrail; readonly auditing: Auditing; readonly copies: AuditCopies }> {
  const { config, directories, clock, log, health, metrics } = context;
  const copies = new AuditCopies(tree);
  const trail = await step(
    `can root write ${directories.state}?`,
    () => AuditTrail.open({ directory: directories.stateFile(hostUuid, "audit"), clock }),
  );
  const copying = new Coalescer<void>(async () => {
    if (!copies.isBehind(trail) || await storage.refusal() !== undefined) return;
    await copies.update(trail, { uuid: hostUuid, name: inventory.host(hostUuid)?.def.name ?? "" });
  });
  // This host may never start again. The trail is closed first, so that it has stored its last entries.
  held.defer(async () => void await settlesWithin(LAST_COPY_MS, copying.run()));
  held.use(trail);
  periodicJobs(held, context)(COPY_MS, "copy the audit log to the shared storage", () => copying.run());
  const auditing = new Auditing({
    trail,
    required: config.auditRequired,
    operations,
    health,
    metrics,
    log,
    identify(uuid) {
      const vm = inventory.vm(uuid);
      if (vm) return { vm: uuid, name: vm.name };
      const name = inventory.host(uuid)?.def.name ??
        poolWatch.list().find(({ path }) => poolId(path) === uuid)?.path;
      return name === undefined ? undefined : { name };
    },
    definitionOf(vm) {
      const xml = monitor.domain(vm)?.xml;
      return xml && showDomain(vm, xml).def;
    },
  });
  return { trail, auditing: held.use(auditing), copies };
}
