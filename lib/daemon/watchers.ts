// SPDX-License-Identifier: GPL-2.0-or-later
import { newIdOfHost } from "../model/host_id.ts";
import { regularly } from "../std/regularly.ts";
import type { Track } from "../vm/backups/schedule.ts";
import { IdleDisks } from "../host/idle_disks.ts";
import { SerialLogs } from "../host/serial_logs.ts";
import { systemTimers } from "../std/timers.ts";
import { IoRecovery } from "../vm/guest/io_recovery.ts";
import { DoubleDefinitions } from "../vm/ownership/double_definitions.ts";
import { DoubleFiles } from "../vm/ownership/double_files.ts";
import { SIGN_MS } from "../vm/ownership/lun_guests.ts";
import { MissingDisks } from "../vm/ownership/missing_disks.ts";
import { lookRegularly } from "../vm/ownership/regular_look.ts";
import { UndefinedVms } from "../vm/ownership/undefined_vms.ts";
import { UnrecordedDisks } from "../vm/ownership/unrecorded_disks.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import { keepMemoryLow } from "./memory.ts";
import { followFaults, footingsOf } from "./own_faults.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import { keepStorageTidy } from "./tidy_storage.ts";
import type { VmManagement } from "./vm_management.ts";

/** How often this host updates its list of backing files for the others. */
const BASES_MS = 15_000;
/** How often it looks for unfinished work on disks, and for backups that are due. */
const DISKS_MS = 15_000;
/** How often it limits and removes the logs of serial consoles. */
const SERIAL_LOGS_MS = 60_000;

/** Starts what runs periodically beside the requests: it reports faults, tidies up, and frees memory. */
export function startWatchers(
  held: AsyncDisposableStack,
  { clock, log, health }: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage & VmManagement,
): void {
  const { libc, monitor, inventory, cluster } = parts;
  const { storage, vms, hosts, deleted, registry, ownership } = parts;
  const timers = systemTimers;
  const hostName = (uuid: string) => inventory.host(uuid)?.def.name ?? uuid;
  held.use(followFaults(footingsOf(parts), (faults) => cluster.tellFaults(faults)));
  held.use(keepStorageTidy({ storage, deleted, records: ownership, log }));
  held.use(keepMemoryLow(libc));
  parts.autostart.start();
  held.use(new DoubleDefinitions({ inventory, monitor, health, hostName, timers, log }));
  held.use(new IdleDisks({ monitor, storage, log }));
  held.use(
    new IoRecovery({
      monitor,
      storage,
      pools: parts.poolWatch,
      recover: vms.guests.recover.bind(vms.guests),
      timers,
      log,
    }),
  );
  if (parts.hypervisor.driver === "QEMU") {
    held.use(
      lookRegularly(() => new SerialLogs().tidy((uuid) => monitor.domain(uuid) !== undefined, clock()), {
        intervalMs: SERIAL_LOGS_MS,
        failure: "cannot limit the logs of serial consoles",
        log,
      }),
    );
  }
  held.use(new MissingDisks({ monitor, storage, health, hostName, log }));
  held.use(
    lookRegularly(() => vms.cloneBases.tell(), {
      intervalMs: BASES_MS,
      failure: "cannot tell other hosts which disks are backing files",
      log,
    }),
  );
  held.use(
    lookRegularly(() => vms.lunGuests.tell(), {
      intervalMs: SIGN_MS,
      failure: "cannot show other hosts by the storage that this one lives",
      log,
    }),
  );
  const track: Track = (vm, work) =>
    parts.operations.run({ id: newIdOfHost(monitor.uuid), op: "VmBackup", vm, by: "schedule" }, work).done;
  held.use(regularly(DISKS_MS, () => vms.disks.look()));
  held.use(
    lookRegularly(() => vms.disks.backUp(track), {
      intervalMs: DISKS_MS,
      failure: "cannot make the scheduled backups",
      log,
    }),
  );
  held.use(
    new UnrecordedDisks({
      monitor,
      registry,
      storage,
      unrecorded: (vm, paths) => vms.owners.unrecorded(vm, paths),
      record: (vm, paths) => vms.recordDisks(vm, paths),
      hostName,
      health,
      log,
    }),
  );
  const comparing = {
    inventory,
    monitor,
    registry,
    isOpen: (vm: string) => vms.isOpen(vm),
    unsure: () => cluster.unsure ?? hosts.unsure,
    refusal: () => storage.refusal({ atGlance: true }),
    hostName,
    health,
    timers,
    log,
  };
  held.use(new UndefinedVms({ ...comparing, clock }));
  held.use(new DoubleFiles(comparing));
}
