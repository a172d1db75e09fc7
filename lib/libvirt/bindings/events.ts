// SPDX-License-Identifier: GPL-2.0-or-later
import type { DomainJob } from "./job.ts";

/** An event of a domain. libvirt reports all but one kind. */
export type DomainEvent =
  | {
    readonly kind: "lifecycle";
    readonly uuid: string;
    readonly name: string;
    /** {@link LifecycleEvent} */
    readonly event: number;
    /** Its cause. The meaning depends on the event (virDomainEventStartedDetailType, …). */
    readonly detail: number;
    /** The time of arrival in UTC milliseconds. */
    readonly at: number;
    /** The time of arrival on a monotonic clock (performance.now). */
    readonly moment: number;
  }
  | {
    readonly kind: "metadata";
    readonly uuid: string;
    /** {@link MetadataType} */
    readonly type: number;
    /** The namespace of the element that changed. Empty for title and description. */
    readonly uri: string;
  }
  | { readonly kind: "reboot"; readonly uuid: string }
  /** The guest has stopped feeding its watchdog. */
  | { readonly kind: "watchdog"; readonly uuid: string }
  /** virtxd has ended the guest itself, at this time in UTC milliseconds. libvirt may not know it yet. */
  | { readonly kind: "ended"; readonly uuid: string; readonly at: number }
  /** A running domain has got a device, or has lost one. */
  | { readonly kind: "device"; readonly uuid: string }
  | {
    readonly kind: "block_job";
    readonly uuid: string;
    /** The disk's target: vda. */
    readonly disk: string;
    /** virDomainBlockJobType */
    readonly type: number;
    /** virConnectDomainEventBlockJobStatus */
    readonly status: number;
  }
  | {
    readonly kind: "migration_iteration";
    readonly uuid: string;
    /** How many times the memory of a migrating guest has been passed over, counted from 1. */
    readonly iteration: number;
  }
  | {
    readonly kind: "job_completed";
    readonly uuid: string;
    /** The result. libvirt reports a migration like this before the domain leaves the host. */
    readonly job: DomainJob;
  };

/** Events for the layer above: those of domains, and whether libvirt is connected. */
export type HypervisorEvent =
  | DomainEvent
  /**
   * libvirt is back, and all events are subscribed to again. Events in the meantime are lost, so the state
   * must be read again.
   */
  | { readonly kind: "connected" }
  | { readonly kind: "disconnected"; readonly reason: string };
