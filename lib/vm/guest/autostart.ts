// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { iscsiDisks } from "../../domain_xml/devices/iscsi.ts";
import { isGuarded } from "../../domain_xml/devices/leases.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Leases } from "../../lease/leases.ts";
import { DomainState, ShutoffReason } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { ErrorCode } from "../../model/error_codes.ts";
import { inStartOrder, type StartRule, startRuleOf } from "../../model/definition/start_order.ts";
import { unlessMissing } from "../../posix/unless_missing.ts";
import type { VmRecords } from "../../registry/ownership.ts";
import { inBackground } from "../../std/background.ts";
import { Job } from "../../std/regularly.ts";
import type { Timers } from "../../std/timers.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { EndLog } from "./end_log.ts";

/** How often to look whether the host is ready. It is also the first pause after a failed start. */
const LOOK_MS = 2_000;
const RETRY_MAX_MS = 300_000;
/** After a power cut, pools and targets may come up later than hosts. So many attempts take about an hour. */
const ATTEMPTS = 18;
/** The VM or its disks are somebody else's now. It must not start when they are done with it. */
const FINAL: readonly ErrorCode[] = [
  "vm_on_other_host",
  "lease_held",
  "disk_in_use",
  "no_such_vm",
  "not_found",
];

/** Dependencies of {@link Autostart}. */
export interface AutostartOptions {
  /** A local file that exists from the first start of virtxd after a boot until the VMs are started. */
  readonly due: string;
  readonly monitor: Pick<HostMonitor, "uuid" | "domain" | "domains">;
  readonly hypervisor: Pick<Hypervisor, "state" | "kept" | "autostartDomains">;
  readonly storage: Pick<Storage, "refusal"> & { readonly leases: Pick<Leases, "areUsed" | "member"> };
  readonly vmRecords: Pick<VmRecords, "read">;
  /** Whether high availability decides where and when a VM runs. */
  readonly isProtected?: (vm: string) => Promise<boolean>;
  /** Starts a VM as a request would. */
  readonly boot: (vm: string) => Promise<void>;
  readonly ends: Pick<EndLog, "of" | "cancelRestart">;
  /** Starts a VM that lost its lease, unless `lastCheck` throws. */
  readonly restart: (vm: string, lastCheck: () => Promise<void>) => Promise<void>;
  readonly timers: Timers;
  readonly log: Logger;
}

/** A VM that waits for its start. */
interface Turn {
  readonly rule: StartRule;
  /** Whether it lost its lease. */
  readonly isRestart?: boolean;
  attempts: number;
  notBefore: number;
}

/**
 * Starts VMs once per boot of the host: those whose {@link StartRule} says so, and those that libvirt cannot
 * start. libvirt's autostart and libvirt-guests run before a late storage is mounted, before virtxd has
 * joined the lockspace, and before it has given libvirt the secrets of iSCSI disks. It also restarts guests
 * that lost their lease. Nothing runs while no VM waits.
 */
export class Autostart implements Disposable {
  readonly #o: AutostartOptions;
  /** The VMs that are not dealt with yet. */
  readonly #waiting = new Map<string, Turn>();
  readonly #job: Job;
  /** Whether the file `due` is still to be removed. */
  #isDue = false;
  #isDisposed = false;

  constructor(options: AutostartOptions) {
    this.#o = options;
    this.#job = new Job(() => this.#look(), {
      timers: options.timers,
      pauseMs: () => this.#waiting.size > 0 ? LOOK_MS : undefined,
      backoff: { firstMs: LOOK_MS, maxMs: 10 * LOOK_MS },
      onFailure: (error) => logFailure(options.log, "warn", "cannot start waiting VMs yet", error),
    });
  }

  /** Begins in the background, unless an earlier virtxd has done it since the boot. */
  start(): void {
    inBackground(
      this.#begin().catch((error) =>
        logFailure(this.#o.log, "warn", "cannot start VMs with the host", error)
      ),
    );
  }

  /** Starts these VMs once the storage and the lockspace are back. May be repeated. */
  restart(vms: readonly string[]): void {
    const { monitor } = this.#o;
    for (const vm of vms.filter((vm) => !this.#waiting.get(vm)?.isRestart)) {
      const rule = startRuleOf(monitor.domain(vm)?.summary.custom ?? []);
      this.#waiting.set(vm, { rule, isRestart: true, attempts: 0, notBefore: 0 });
    }
    if (vms.length > 0) this.#job.runIn(LOOK_MS);
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#job[Symbol.dispose]();
  }

  async #begin(): Promise<void> {
    const { due, monitor, hypervisor, log } = this.#o;
    if (await unlessMissing(Deno.stat(due)) === undefined) return;
    const ofLibvirt = new Set(
      await hypervisor.autostartDomains().catch(
        unlessDefect(log, "cannot list the domains with autostart"),
      ) ?? [],
    );
    const off = [...monitor.domains()].filter(({ runstate }) => runstate === Runstate.poweroff);
    for (const { uuid, xml = "", summary } of off) {
      const rule = startRuleOf(summary.custom);
      const needsVirtxd = isGuarded(xml) || ifReadable(() => iscsiDisks(xml))?.some(({ isOwn }) => isOwn);
      if (!needsVirtxd && !rule.autostart && !ofLibvirt.has(uuid)) continue;
      this.#waiting.set(uuid, { rule, attempts: 0, notBefore: 0 });
    }
    this.#isDue = true;
    if (this.#waiting.size > 0) this.#job.runIn(LOOK_MS);
    else this.#job.run();
  }

  async #look(): Promise<void> {
    if (this.#waiting.size > 0 && await this.#isReady()) await this.#startWaiting();
    if (!this.#isDue || this.#waiting.size > 0 || this.#isDisposed) return;
    await unlessMissing(Deno.remove(this.#o.due));
    this.#isDue = false;
  }

  /** A start would wait for the lockspace, too, but would keep others from the VM meanwhile. */
  async #isReady(): Promise<boolean> {
    const { storage } = this.#o;
    if (await storage.leases.areUsed() && storage.leases.member === undefined) return false;
    return await storage.refusal() === undefined;
  }

  async #startWaiting(): Promise<void> {
    const { ends, timers, log } = this.#o;
    for (const [vm, turn] of inStartOrder(this.#waiting, ([, { rule }]) => rule).flat()) {
      if (this.#isDisposed || timers.now() < turn.notBefore) continue;
      try {
        const isStarted =
          await (turn.isRestart ? this.#restartIfWanted(vm) : this.#startIfWanted(vm, turn.rule));
        if (isStarted) this.#holdBackAfter(turn.rule);
      } catch (error) {
        // Right after a join, sanlock may still show the lease as held by this host's previous generation.
        const isFinal = error instanceof VirtxError && FINAL.includes(error.code) &&
          !(turn.isRestart && error.code === "lease_held");
        const isRetried = !isFinal && (++turn.attempts < ATTEMPTS || turn.isRestart);
        const what = turn.isRestart ? "restart a VM that lost its lease" : "start a VM with its host";
        logFailure(log, "warn", `cannot ${what}${isRetried ? " yet" : ""}`, error, { vm });
        turn.notBefore = timers.now() + Math.min(LOOK_MS * 2 ** turn.attempts, RETRY_MAX_MS);
        if (isRetried) continue;
      }
      if (turn.isRestart) await ends.cancelRestart(vm);
      this.#waiting.delete(vm);
    }
  }

  /** Gives a guest its time to come up. A VM whose start has failed holds no other one back. */
  #holdBackAfter({ order, delayMs }: StartRule): void {
    const then = this.#o.timers.now() + delayMs;
    for (const turn of this.#waiting.values()) {
      if (turn.rule.order > order) turn.notBefore = Math.max(turn.notBefore, then);
    }
  }

  /** Returns whether it was started. */
  async #startIfWanted(vm: string, rule: StartRule): Promise<boolean> {
    const { hypervisor, isProtected, boot, log } = this.#o;
    const { state, reason } = await hypervisor.state(vm);
    if (state !== DomainState.shutoff) return false;
    // Any other reason means that the VM has run since the boot, and that somebody has stopped it.
    const isWanted = reason === ShutoffReason.failed ||
      (reason === ShutoffReason.unknown && (rule.autostart || (await hypervisor.kept(vm)).autostart));
    if (!isWanted || await isProtected?.(vm)) return false;
    await this.#requireOwn(vm);
    await boot(vm);
    log.info("VM started with its host", { vm });
    return true;
  }

  async #restartIfWanted(vm: string): Promise<boolean> {
    const { hypervisor, ends, isProtected, restart, log } = this.#o;
    if (!ends.of(vm)?.restarts || await isProtected?.(vm)) return false;
    const { state, reason } = await hypervisor.state(vm);
    if (state === DomainState.shutoff && reason === ShutoffReason.destroyed) return false;
    await this.#requireOwn(vm);
    await restart(
      vm,
      () =>
        ends.of(vm)?.restarts
          ? Promise.resolve()
          : Promise.reject(new VirtxError("cancelled", msg`it was stopped meanwhile`)),
    );
    log.info("VM restarted after it lost its lease", { vm });
    return true;
  }

  /** A request may take back a VM that another host has had or deleted. Nobody has asked for that here. */
  async #requireOwn(vm: string): Promise<void> {
    const { monitor, vmRecords } = this.#o;
    if ((await vmRecords.read(vm))?.value?.host !== monitor.uuid) {
      throw new VirtxError(
        "vm_on_other_host",
        msg`the shared storage does not name this host for it any more`,
      );
    }
  }
}
