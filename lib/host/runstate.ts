// SPDX-License-Identifier: GPL-2.0-or-later
import { DomainState, LifecycleEvent, ShutoffReason, StoppedDetail } from "../libvirt/bindings/constants.ts";
import { Runstate } from "../model/enums.ts";

/** The values of virDomainPausedReason that matter here. */
const Paused = {
  migration: 2,
  ioError: 5,
  shuttingDown: 8,
  crashed: 10,
  startingUp: 11,
  postcopy: 12,
} as const;

/** The value of virDomainRunningReason that matters here. */
const Running = { postcopy: 10 } as const;

/** The run state for a domain's state and reason (virDomainGetState). */
export function runstateOf(state: number, reason: number): Runstate {
  switch (state) {
    case DomainState.running:
      return reason === Running.postcopy ? Runstate.startup : Runstate.running; // arriving
    case DomainState.blocked: // on a resource inside the guest
      return Runstate.running;
    case DomainState.paused:
      return pausedRunstate(reason);
    case DomainState.shutdown:
      return Runstate.terminating;
    case DomainState.shutoff:
      return reason === ShutoffReason.crashed ? Runstate.crashed : Runstate.poweroff;
    case DomainState.crashed:
      return Runstate.crashed;
    case DomainState.pmsuspended:
      return Runstate.pmsuspended;
    default:
      return Runstate.none;
  }
}

/** Whether QEMU has paused the guest because of an I/O error (virDomainGetState). */
export function isPausedByIoError(state: number, reason: number): boolean {
  return state === DomainState.paused && reason === Paused.ioError;
}

function pausedRunstate(reason: number): Runstate {
  switch (reason) {
    case Paused.postcopy:
      return Runstate.migrating;
    case Paused.shuttingDown:
      return Runstate.terminating;
    case Paused.crashed:
      return Runstate.crashed;
    // waiting for its memory; a leaving guest is known otherwise (see LocalDomains.leaving)
    case Paused.migration:
    case Paused.startingUp:
      return Runstate.startup;
    default:
      return Runstate.paused;
  }
}

/**
 * The values of virDomainEventStartedDetailType after which the guest is running. After the others it may be
 * paused.
 */
const STARTED_RUNNING: readonly number[] = [0, /* booted */ 4 /* wakeup */];
/** virDomainEventSuspendedDetailType. */
const Suspended = { migrated: 1, ioError: 2, postcopy: 7 } as const;
/** virDomainEventResumedDetailType. */
const Resumed = { postcopy: 3 } as const;

/**
 * The run state after a lifecycle event (virConnectDomainEventCallback), or undefined if the event does not
 * determine it and libvirt has to be asked.
 */
export function runstateAfter(event: number, detail: number): Runstate | undefined {
  switch (event) {
    case LifecycleEvent.started:
      return STARTED_RUNNING.includes(detail) ? Runstate.running : undefined;
    case LifecycleEvent.suspended:
      return detail === Suspended.migrated || detail === Suspended.postcopy
        ? Runstate.migrating
        : Runstate.paused;
    case LifecycleEvent.resumed:
      return detail === Resumed.postcopy ? Runstate.startup : Runstate.running;
    case LifecycleEvent.stopped:
      return detail === StoppedDetail.crashed ? Runstate.crashed : Runstate.poweroff;
    case LifecycleEvent.shutdown:
      return Runstate.terminating;
    case LifecycleEvent.pmsuspended:
      return Runstate.pmsuspended;
    case LifecycleEvent.crashed:
      return Runstate.crashed;
    default:
      return undefined;
  }
}

/**
 * Whether a lifecycle event reports that QEMU ends because of a signal, such as the SIGTERM of sanlock
 * (VIR_DOMAIN_EVENT_SHUTDOWN_HOST).
 */
export function tellsSignal(event: number, detail: number): boolean {
  return event === LifecycleEvent.shutdown && detail === 2;
}

/** Whether a lifecycle event reports that QEMU has paused the guest because of an I/O error. */
export function tellsIoError(event: number, detail: number): boolean {
  return event === LifecycleEvent.suspended && detail === Suspended.ioError;
}
