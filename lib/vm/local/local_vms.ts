// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import type { DefinedDomain, HostMonitor, LocalDomain } from "../../host/monitor.ts";
import { runstateOf } from "../../host/runstate.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { type DesiredState, OFF, stepTowards } from "../../model/cluster/desired_state.ts";
import type { Mode } from "../../model/dry_run.ts";
import { enumName, Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { coded } from "../../model/message_codes.ts";
import { unknownVm } from "../../model/error_texts.ts";
import { type Message, type MessageLike, msg, safe } from "../../model/message.ts";

/** Dependencies of {@link LocalVms}. */
export interface LocalVmsOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly inventory: Inventory;
  /** Whether the VM is migrating away from this host. */
  readonly isLeaving: (vm: string) => boolean;
  readonly log: Logger;
}

/**
 * The run states with a QEMU process. A migrating guest is not among them: it may be about to run elsewhere,
 * so its migration has to be aborted first.
 */
export const ACTIVE: readonly Runstate[] = [
  Runstate.startup,
  Runstate.running,
  Runstate.paused,
  Runstate.terminating,
  Runstate.pmsuspended,
  Runstate.crashed,
];

/** The states in which a step may be checked that needs its VM off. */
export function offOrAhead({ isAhead }: Mode): readonly Runstate[] {
  return isAhead ? [Runstate.poweroff, ...ACTIVE] : OFF;
}

/** Finds the VMs of this host for operations, and refuses an operation with a message that names the VM. */
export class LocalVms {
  readonly #o: LocalVmsOptions;

  constructor(options: LocalVmsOptions) {
    this.#o = options;
  }

  /** The name of a VM, or its UUID if the name is unknown. */
  nameOf(uuid: string): string {
    return this.#o.inventory.vm(uuid)?.name ?? uuid;
  }

  /** An operation and its VM, for messages: `start VM "web1"`. */
  what(uuid: string, verb: MessageLike): Message {
    return String(verb).includes("VM") ? safe(verb) : msg`${safe(verb)} VM "${this.nameOf(uuid)}"`;
  }

  /**
   * The VM as this host's monitor has it.
   * @throws VirtxError not_found; conflict: only the registry has it
   */
  find(uuid: string, verb: string): LocalDomain {
    const domain = this.#o.monitor.domain(uuid);
    if (domain !== undefined) return domain;
    if (!this.isOnlyRegistered(uuid)) throw unknownVm(uuid, verb);
    throw new VirtxError(
      "vm_not_defined",
      msg`Cannot ${this.what(uuid, verb)}: libvirt does not have it, only its file in the registry is
        left; [virtx vm register ${uuid}] defines it again`,
    );
  }

  /** The UUIDs of the VMs that have this name in libvirt. */
  withLibvirtName(name: string): readonly string[] {
    const domains = Array.from(this.#o.monitor.domains());
    return domains.filter(({ xml }) => xml !== undefined && libvirtName(xml) === name).map(({ uuid }) =>
      uuid
    );
  }

  /** Whether a VM is shown as this host's although libvirt does not have it, only the registry. */
  isOnlyRegistered(uuid: string): boolean {
    const { monitor, inventory } = this.#o;
    return monitor.domain(uuid) === undefined && inventory.claimsOf(monitor.uuid).has(uuid);
  }

  /**
   * The VM with its definition, if libvirt confirms that it is in one of these states.
   * @throws VirtxError not_found; conflict: it is in another state
   */
  async require(uuid: string, verb: string, allowed: readonly Runstate[]): Promise<DefinedDomain> {
    const domain = this.find(uuid, verb);
    const runstate = await this.#runstate(uuid);
    this.requireState(uuid, verb, runstate, allowed);
    return { ...domain, xml: domain.xml ?? await this.askDefinition(uuid, verb), runstate };
  }

  /** @throws VirtxError conflict, which names the first step towards an allowed state */
  requireState(uuid: string, verb: string, runstate: Runstate, allowed: readonly Runstate[]): void {
    if (allowed.includes(runstate)) return;
    const vm = msg`VM "${this.nameOf(uuid)}"`;
    const state = stateName(runstate);
    if (GOALS.get(verb) === runstate) {
      throw new VirtxError("wrong_state", msg`${vm} is already ${safe(state)}`);
    }
    const advice = safe(firstStep(verb, runstate, allowed) || `, not ${allowed.map(stateName).join(" or ")}`);
    throw new VirtxError("wrong_state", msg`Cannot ${safe(verb)} ${vm}: it is ${safe(state)}${advice}`);
  }

  /**
   * Asks libvirt again for a definition that it did not return before.
   * @throws VirtxError why libvirt still does not return it
   */
  async askDefinition(uuid: string, verb: string): Promise<string> {
    let domain: LocalDomain | undefined;
    try {
      domain = await this.#o.monitor.refresh(uuid);
    } catch (error) {
      throw VirtxError.wrap(error, msg`Cannot ${this.what(uuid, verb)}`);
    }
    if (domain?.xml === undefined) throw unknownVm(uuid, verb);
    return domain.xml;
  }

  /** Updates the inventory at once, so that a client reads its own writes. */
  async refresh(uuid: string): Promise<LocalDomain | undefined> {
    try {
      return await this.#o.monitor.refresh(uuid);
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot refresh VM", error, { vm: uuid });
      return undefined;
    }
  }

  /** Ends the QEMU process that a crashed guest may still have. No other operation works on such a guest. */
  async endCrashed(domain: LocalDomain): Promise<void> {
    if (domain.runstate !== Runstate.crashed || !await this.#o.hypervisor.isActive(domain.uuid)) return;
    await this.#o.hypervisor.destroy(domain.uuid, { graceful: false });
  }

  async #runstate(uuid: string): Promise<Runstate> {
    if (this.#o.isLeaving(uuid)) return Runstate.migrating;
    const { state, reason } = await this.#o.hypervisor.state(uuid);
    return runstateOf(state, reason);
  }
}

/** The state that each power operation leads to. */
const GOALS: ReadonlyMap<string, Runstate> = new Map([
  ["start", Runstate.running],
  ["resume", Runstate.running],
  ["pause", Runstate.paused],
  ["stop", Runstate.poweroff],
  ["kill", Runstate.poweroff],
]);

/** The step that brings the VM from its state to an allowed one, or an empty text. */
function firstStep(verb: string, runstate: Runstate, allowed: readonly Runstate[]): MessageLike {
  if (runstate === Runstate.migrating) return "; wait for its migration to end, or abort it";
  if (verb === "start" && runstate === Runstate.paused) return "; resume it instead";
  const desired = desiredBy(allowed);
  const step = desired && stepTowards(desired, runstate);
  if (step === "stop") return "; stop it first";
  if (step === "start" && verb !== "stop") return "; start it first";
  if (step === "resume" && verb !== "stop" && verb !== "pause") return "; resume it first";
  return step === "resume" && verb !== "pause"
    ? coded("force_powers_off", msg`; resume it first, or use --force`)
    : "";
}

/** The state that an operation needs. Undefined if it needs neither a running nor a stopped VM. */
function desiredBy(allowed: readonly Runstate[]): DesiredState | undefined {
  if (allowed.includes(Runstate.poweroff)) return "stopped";
  return allowed.length === 1 && allowed.includes(Runstate.running) ? "running" : undefined;
}

function stateName(runstate: Runstate): string {
  return runstate === Runstate.poweroff ? "stopped" : enumName(Runstate, runstate);
}
