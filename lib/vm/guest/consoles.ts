// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../std/delay.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { hasConsole } from "../../domain_xml/character_devices.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Console } from "../../libvirt/console.ts";
import { DomainState, ErrorCode } from "../../libvirt/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { isNotFound, VirtxError } from "../../model/error.ts";
import { unknownVm } from "../../model/error_texts.ts";

/**
 * Why a console ended:
 * - `stopped`: the guest has stopped
 * - `moved`: the guest has moved to another host
 * - `taken`: another user has taken the console
 * - `lost`: libvirt is away
 * - `unread`: the client did not read the guest's output in time
 * - `untaken`: the guest did not read its input
 * - `closed`: the client closed it
 */
export type ConsoleFate = "stopped" | "moved" | "taken" | "lost" | "unread" | "untaken" | "closed";

export interface ConsoleEnding {
  readonly fate: ConsoleFate;
  /** A sentence with the names of VM and host. */
  readonly reason: string;
}

/** The serial console of a VM of this host, as raw bytes. Only one user at a time can have it. */
export interface VmConsole {
  /** The next output of the guest, or undefined at its end. */
  read(): Promise<Uint8Array<ArrayBuffer> | undefined>;
  /**
   * Sends input; resolves when the guest's serial line has accepted it. After the end, input is discarded.
   */
  write(bytes: Uint8Array<ArrayBuffer>): Promise<void>;
  /** Closes the console, so that others can open it. */
  close(): void;
  readonly ended: Promise<ConsoleEnding>;
}

export interface ConsoleUseCases {
  /**
   * Opens the console of a VM of this host.
   * @param o.force take it from its current user
   * @throws VirtxError not_found; conflict: the VM does not run, or another user has its console; unavailable
   */
  open(uuid: string, o: { readonly force: boolean }): Promise<VmConsole>;
}

/** virDomainShutoffReason */
const SHUTOFF_MIGRATED = 4;
/** How long to search for a guest that has left this host. */
const SEARCH_MS = 10_000;
/** A stopping guest closes its console before libvirt notices that QEMU has ended. */
const STOP_MS = 3_000;
const LOOK_MS = 100;

export interface VmConsolesOptions {
  readonly hypervisor: Pick<Hypervisor, "console" | "state" | "liveXml">;
  readonly monitor: Pick<HostMonitor, "domain" | "uuid">;
  readonly inventory: Pick<Inventory, "vm" | "host">;
}

/** The consoles of this host's VMs. */
export class VmConsoles implements ConsoleUseCases {
  readonly #o: VmConsolesOptions;

  constructor(options: VmConsolesOptions) {
    this.#o = options;
  }

  async open(uuid: string, { force }: { readonly force: boolean }): Promise<VmConsole> {
    const { hypervisor, monitor } = this.#o;
    if (monitor.domain(uuid) === undefined) {
      throw unknownVm(uuid, "open the console of");
    }
    const name = this.#nameOf(uuid);
    const terminal = await hypervisor.console(uuid, { force }).catch((error) =>
      this.#refuse(error, uuid, name)
    );
    return {
      read: () => terminal.read(),
      write: (bytes) => terminal.write(bytes),
      close: () => terminal.end({ kind: "closed", reason: "its user has gone" }),
      ended: this.#ending(terminal, uuid, name),
    };
  }

  async #ending(terminal: Console, uuid: string, name: string): Promise<ConsoleEnding> {
    const { kind, reason } = await terminal.ended;
    switch (kind) {
      case "ended":
        return await this.#fate(uuid, name);
      case "unread":
        return { fate: kind, reason: "Too slow: the guest's output was not taken in time, and some is lost" };
      case "untaken":
        return { fate: kind, reason: `VM "${name}" takes no input; is it paused, or hung?` };
      case "taken":
        return { fate: kind, reason: `Another user has taken the console of VM "${name}"` };
      case "lost":
      case "closed":
        return { fate: kind, reason };
    }
  }

  /** Finds out why libvirt closed a console: its guest is still here, has stopped, or has left. */
  async #fate(uuid: string, name: string): Promise<ConsoleEnding> {
    const { inventory, monitor } = this.#o;
    const began = performance.now();
    do {
      const now = await this.#look(uuid);
      if (now === "off") return { fate: "stopped", reason: `VM "${name}" has stopped` };
      if (now === "here" && performance.now() >= began + STOP_MS) {
        return { fate: "taken", reason: `Another user has taken the console of VM "${name}"` };
      }
      if (now === "away") return { fate: "lost", reason: "libvirt is away" };
      const host = inventory.vm(uuid)?.host;
      if (now === "gone" && host !== undefined && host !== monitor.uuid) {
        const where = inventory.host(host)?.def.name ?? host;
        return { fate: "moved", reason: `VM "${name}" has moved to host "${where}"` };
      }
      await delay(LOOK_MS);
    } while (performance.now() < began + SEARCH_MS);
    return { fate: "stopped", reason: `VM "${name}" is no longer on this host` };
  }

  async #look(uuid: string): Promise<"here" | "off" | "gone" | "away"> {
    try {
      const { state, reason } = await this.#o.hypervisor.state(uuid);
      if (state !== DomainState.shutoff) return "here";
      return reason === SHUTOFF_MIGRATED ? "gone" : "off";
    } catch (error) {
      return isNotFound(error) ? "gone" : "away";
    }
  }

  async #refuse(error: unknown, uuid: string, name: string): Promise<never> {
    const libvirt = error instanceof VirtxError ? error.libvirt : undefined;
    const what = `Cannot open the console of VM "${name}"`;
    if (libvirt?.code === ErrorCode.operationInvalid) {
      throw new VirtxError("wrong_state", `${what}: it is not running`, { cause: error, libvirt });
    }
    if (libvirt?.code === ErrorCode.operationFailed) {
      const why = `another user has it (${libvirt.message}); it can be taken by force`;
      throw new VirtxError("conflict", `${what}: ${why}`, { cause: error, libvirt });
    }
    if (libvirt?.code === ErrorCode.internalError && !hasConsole(await this.#o.hypervisor.liveXml(uuid))) {
      const why = "it has none; add a serial device of type pty to it (virsh edit), and start it anew";
      throw new VirtxError("conflict", `${what}: ${why}`, { cause: error, libvirt });
    }
    throw error;
  }

  #nameOf(uuid: string): string {
    return this.#o.inventory.vm(uuid)?.name ?? uuid;
  }
}
