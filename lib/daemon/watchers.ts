// SPDX-License-Identifier: GPL-2.0-or-later
import { IdleDisks } from "../host/idle_disks.ts";
import { SerialLogs } from "../host/serial_logs.ts";
import { HostState } from "../model/enums.ts";
import { OWN_DIRECTORY } from "../model/paths.ts";
import { sharedCall } from "../std/shared_call.ts";
import { NfsTwins } from "../storage/nfs_twins.ts";
import { IoRecovery } from "../vm/guest/io_recovery.ts";
import { DoubleDefinitions } from "../vm/ownership/double_definitions.ts";
import { DoubleFiles } from "../vm/ownership/double_files.ts";
import { SIGN_MS } from "../vm/ownership/lun_guests.ts";
import { MissingDisks } from "../vm/ownership/missing_disks.ts";
import { SwitchedDisks } from "../vm/changes/switched_disks.ts";
import { UndefinedVms } from "../vm/ownership/undefined_vms.ts";
import { RECORD_DISKS_MS, UnrecordedDisks } from "../vm/ownership/unrecorded_disks.ts";
import type { OtherHosts } from "./cluster.ts";
import { HoldService } from "./hold_service.ts";
import type { LocalHost } from "./local_host.ts";
import { keepMemoryLow } from "./memory.ts";
import { followFaults, footingsOf } from "./own_faults.ts";
import { pacedScan } from "./paced_scan.ts";
import { periodicJobs } from "./periodic_jobs.ts";
import type { SharedStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import { keepStorageTidy } from "./tidy_storage.ts";
import type { VmManagement } from "./vm_management.ts";
import { watchLease } from "../vm/guest/lease_watch.ts";
import { reportExhaustion } from "../host/exhaustion.ts";
import { feedMemoryLedger } from "./memory_budget.ts";
import { reportEmulation } from "../host/emulation.ts";
import { ExposedVms } from "../host/exposed_vms.ts";
import { UnstartableVms } from "../host/unstartable_vms.ts";

/** Starts what runs periodically beside the requests: it reports faults, tidies up, and frees memory. */
export function startWatchers(
  held: AsyncDisposableStack,
  { config, clock, directories, timeScale, log, health }: StartContext,
  parts: LocalHost & OtherHosts & SharedStorage & VmManagement,
): void {
  const { libc, monitor, inventory, cluster } = parts;
  const { storage, vms, deleted, registry, ownership } = parts;
  const { timers } = timeScale;
  const hostName = (uuid: string) => inventory.host(uuid)?.def.name ?? uuid;
  held.use(followFaults(footingsOf(parts), (faults) => cluster.tellFaults(faults)));
  held.use(keepStorageTidy({ storage, deleted, records: [...ownership, parts.stackLocks], timers, log }));
  held.use(keepMemoryLow(libc));
  parts.autostart.start();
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
  const comparing = {
    inventory,
    monitor,
    registry,
    isOpen: (vm: string) => vms.isOpen(vm),
    unsure: parts.unsure,
    refusal: () => storage.refusal({ atGlance: true }),
    hostName,
    health,
    timers,
    log,
  };
  const formerHosts = (vm: string) => parts.haRecords.known.get(vm)?.value?.formerHosts ?? [];
  const doubleDefinitions = new DoubleDefinitions({ ...comparing, formerHosts });
  const doubleFiles = new DoubleFiles(comparing);
  const undefinedVms = held.use(new UndefinedVms({ ...comparing, clock }));
  const missingDisks = new MissingDisks({ ...comparing, storage });
  const unrecorded = vms.owners.unrecorded.bind(vms.owners);
  const unrecordedDisks = new UnrecordedDisks({
    ...comparing,
    storage,
    unrecorded,
    index: vms.index,
    record: vms.recordDisks,
  });
  const tidyLogs = () => new SerialLogs().tidy((uuid) => monitor.domain(uuid) !== undefined, clock());

  const every = periodicJobs(held, { timeScale, log });
  // An old index only makes searches slower, except that it stands in for the files of a pool that hangs.
  const hasPools = (): boolean => storage.pools.mounted().size > 0;
  const publishIndex = pacedScan(monitor, 15_000, () => vms.index.publish(), hasPools);
  every(1_000, "mirror TPM state", () => vms.tpmMirror.look());
  const isStorageAway = () => parts.files.refusal() !== undefined;
  const leaseWatch = { ...parts, leases: storage.leases, isStorageAway, health, log };
  every(2_000, "watch the host's lease", () => watchLease(leaseWatch));
  const { holds } = storage.leases;
  if (holds !== undefined) {
    const service = new HoldService(parts, holds, health, config.serfRpc === null);
    every(2_000, "keep the hold service running", () => service.keep());
    every(5_000, "read which hosts must promise", () => service.readRoster());
    every(60_000, "check that guests could be held", () => service.check());
  }
  every(5_000, "look for VMs that two hosts define", () => doubleDefinitions.look());
  every(SIGN_MS, "show other hosts by the storage that this one lives", () => vms.lunGuests.tell());
  every(15_000, "tell other hosts which disks are backing files", () => vms.cloneBases.tell());
  every(15_000, "update the index of the registry", async () => {
    vms.index.forgetOthers();
    await publishIndex();
  });
  every(15_000, "look for unfinished work on disks", () => vms.diskRecovery.resumeAll());
  every(15_000, "compare the registry with libvirt", () => undefinedVms.look());
  every(15_000, "compare the registry with those of other hosts", () => doubleFiles.look());
  every(5_000, "compare the VMs with the host's memory", () => monitor.reportMemory(health));
  every(15_000, "give restored VMs what they had", () => vms.primitives.associations.catchUp());
  every(60_000, "look for the disks of all VMs", () => missingDisks.look());
  const switchedDisks = new SwitchedDisks({
    ...comparing,
    hypervisor: parts.hypervisor,
    owners: vms.owners,
    cloneBases: vms.cloneBases,
    queue: vms.primitives.queue,
    storage,
    clock,
  });
  const following = every(15_000, "follow disks that other tools switch", () => switchedDisks.look());
  held.use(monitor.onEvent((event) => switchedDisks.hear(event)));
  held.use(monitor.onSample(() => following.run()));
  const nfsTwins = new NfsTwins({
    tree: parts.tree,
    self: monitor.uuid,
    client: () => parts.poolWatch.list().find(({ client }) => client !== undefined)?.client,
    activeName: (host) => inventory.host(host)?.cstate === HostState.active ? hostName(host) : undefined,
    health,
  });
  every(60_000, "compare the NFS client IDs of the hosts", async () => {
    if (await storage.refusal({ atGlance: true }) === undefined) await nfsTwins.look();
  }).run();
  if (parts.hypervisor.driver === "QEMU") {
    every(60_000, "limit the logs of serial consoles", tidyLogs);
    every(
      30_000,
      "look for emulated VMs",
      () => reportEmulation(monitor, config.domainType, health, hostName(monitor.uuid)),
    ).run();
    const exposedVms = new ExposedVms(parts.hypervisor, monitor, health);
    every(15_000, "look for VMs that an engine defect endangers", () => exposedVms.report()).run();
    const unstartableVms = new UnstartableVms(parts.hypervisor.offers, monitor, health);
    every(15_000, "look for VMs whose hardware this host lacks", () => unstartableVms.report());
    const local = [directories.state, directories.run, "/var/lib/libvirt", "/var/log/libvirt"];
    every(30_000, "check what the host has left", async () => {
      const host = inventory.host(monitor.uuid);
      if (host) await reportExhaustion({ libc, health, directories: local }, host, monitor.demands());
    });
  }
  // Most kinds are never used. One listing shows which of them have no directory.
  const kindsOnStorage = sharedCall(async () =>
    await storage.refusal({ atGlance: true }) ? undefined : await parts.tree.directories(OWN_DIRECTORY)
  );
  feedMemoryLedger(parts, { directories, log }, every, kindsOnStorage);
  // The other kinds have no signatures to renew, and are cached when they are read.
  for (const objects of parts.kinds.all.filter(({ kind }) => !kind.allowsUnsigned)) {
    const refresh = async (): Promise<void> => {
      const present = await kindsOnStorage();
      if (present && (present.includes(objects.kind.name) || !objects.isUnused)) await objects.refresh();
    };
    every(15_000, `refresh ${objects.kind.called}`, refresh).run();
  }
  every(RECORD_DISKS_MS, "record the disks of VMs", () => unrecordedDisks.look());
}
