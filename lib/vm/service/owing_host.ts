// SPDX-License-Identifier: GPL-2.0-or-later
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { runstateAfter, runstateOf } from "../../host/runstate.ts";
import { DomainState, ShutoffReason } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { DRY_RUN } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { HostSettingsRecords } from "../../registry/host_settings.ts";
import type { VmRecords } from "../../registry/ownership.ts";
import { OWED_START_PATH } from "../../wire/migrations.ts";
import type { Attachments } from "../attach/attachments.ts";
import type { Settlement } from "../changes/settlement.ts";
import type { VmWork } from "../changes/work.ts";
import type { DesiredStates } from "../guest/desired_states.ts";
import type { Guests } from "../guest/guests.ts";
import { isPausedOnRequest } from "../owed/pauses.ts";
import type { OtherHosts } from "../interfaces/other_hosts.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { VmFacts } from "../owed/debt.ts";
import type { OwingHost } from "../owed/port.ts";

/** How long another host may take to start a VM, and to take a debt over. */
const START_MS = 300_000;
const ANSWER_MS = 10_000;
const PLAIN = { cloud_init: [] } as const;

/** Dependencies of {@link owingHost}. */
export interface OwingHostOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly hostSettings: Pick<HostSettingsRecords, "of">;
  readonly vmRecords: Pick<VmRecords, "read">;
  readonly vms: LocalVms;
  readonly work: VmWork;
  readonly settlement: Settlement;
  readonly attachments: Pick<Attachments, "resume">;
  readonly guests: Pick<Guests, "boot" | "shutdown">;
  readonly desired: DesiredStates;
  readonly isMigrating: (vm: string) => boolean;
  readonly others?: OtherHosts | undefined;
}

/** This host for the guests that it owes. */
export function owingHost(o: OwingHostOptions): OwingHost {
  const { hypervisor, monitor, vms, work, guests, desired, others } = o;
  return {
    closing: work.closing,
    inspect: (vm) => inspect(o, vm),
    onRunstate: (listener) =>
      monitor.onEvent((event) => {
        const runstate = event.kind === "lifecycle" ? runstateAfter(event.event, event.detail) : undefined;
        if (runstate !== undefined) listener(event.uuid, runstate);
      }),
    async start(vm, check) {
      // A real start ends the VM's backup before it finds that it cannot work.
      await guests.boot(vm, PLAIN, DRY_RUN);
      await desired.start(vm, () => guests.boot(vm, PLAIN, { lastCheck: () => Promise.try(check) }));
    },
    stop: (vm) => desired.stop(vm, () => guests.shutdown(vm, { force: 2 })),
    resume: (vm, isOwed) =>
      work.exclusively(vm, "resume", async () => {
        await o.settlement.settle(vm, "resume");
        if (isOwed() && isPausedOnRequest(await hypervisor.state(vm))) {
          await o.attachments.resume(await vms.require(vm, "resume", [Runstate.paused]));
        }
        await vms.refresh(vm);
      }, { onGuest: true }),
    async passOn(vm, host, { job }) {
      if (others === undefined) throw new VirtxError("unreachable", msg`its new host is not known`);
      const path = `/vms/${vm}/runstate/boot`;
      try {
        await others.ask(host, { method: "POST", path, timeoutMs: START_MS, by: "virtxd" });
      } catch (error) {
        if (error instanceof VirtxError && error.code === "wrong_state") return;
        // Only that host learns if somebody stops the VM.
        const handOver = { path: OWED_START_PATH.replace("{uuid}", vm), body: { job }, timeoutMs: ANSWER_MS };
        await others.ask(host, { method: "POST", ...handOver }).catch(() => Promise.reject(error));
      }
    },
  };
}

async function inspect(o: OwingHostOptions, vm: string): Promise<VmFacts> {
  const { hypervisor, monitor, hostSettings, vmRecords, vms, work } = o;
  if (o.isMigrating(vm)) return { place: "migrating" };
  const isHere = monitor.domain(vm) !== undefined || vms.isOnlyRegistered(vm);
  const xml = isHere ? vms.find(vm, "start").xml : undefined;
  const status = isHere ? await hypervisor.state(vm) : undefined;
  const here = status && {
    place: "here" as const,
    runstate: runstateOf(status.state, status.reason),
    guest: hypervisor.qemuPid(vm, xml && libvirtName(xml)),
    isRequested: isPausedOnRequest(status) ||
      status.state === DomainState.shutoff && status.reason === ShutoffReason.destroyed,
    isInMaintenance: false,
  };
  if (here && !OFF.includes(here.runstate)) return here;
  await work.requireStorage(vms.what(vm, "start"));
  // A start would take back a VM that another host has had or deleted since. Only a user may ask for that.
  const record = await vmRecords.read(vm);
  const holder = record?.value?.host;
  if (holder !== undefined && holder !== monitor.uuid) return { place: "elsewhere", host: holder };
  if (!here || record && holder === undefined) return { place: "gone" };
  return { ...here, isInMaintenance: (await hostSettings.of(monitor.uuid)).maintenance !== undefined };
}
