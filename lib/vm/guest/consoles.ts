// SPDX-License-Identifier: GPL-2.0-or-later
import { hasConsole } from "../../domain_xml/devices/character_devices.ts";
import { SerialLogs } from "../../host/serial_logs.ts";
import type { Console } from "../../libvirt/console.ts";
import { ErrorCode } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import { coded } from "../../model/message_codes.ts";
import { msg } from "../../model/message.ts";
import { unknownVm } from "../../model/error_texts.ts";
import { type ConsoleEnding, type FateParts, guestFate } from "./console_fate.ts";

/** A connection to the serial console or the screen of a VM of this host, as raw bytes. */
export interface VmConsole {
  /** The next output of the guest, or undefined at its end. */
  read(): Promise<Uint8Array<ArrayBuffer> | undefined>;
  /**
   * Sends input; resolves when the guest has accepted it. After the end, input is discarded.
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
  /** The latest output of a VM of this host. @throws VirtxError not_found */
  log(uuid: string): Promise<Uint8Array<ArrayBuffer>>;
}

export interface VmConsolesOptions extends FateParts {
  readonly hypervisor: Pick<Hypervisor, "console" | "state" | "liveXml">;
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

  async log(uuid: string): Promise<Uint8Array<ArrayBuffer>> {
    if (this.#o.monitor.domain(uuid) === undefined) throw unknownVm(uuid, "read the console of");
    return await new SerialLogs().read(uuid);
  }

  async #ending(terminal: Console, uuid: string, name: string): Promise<ConsoleEnding> {
    const { kind, reason } = await terminal.ended;
    const taken = { fate: "taken", reason: `Another user has taken the console of VM "${name}"` } as const;
    switch (kind) {
      case "ended":
        return await guestFate(this.#o, uuid, name) ?? taken;
      case "unread":
        return { fate: kind, reason: "The client is too slow, so some of the guest's output was lost" };
      case "untaken":
        return { fate: kind, reason: `VM "${name}" accepts no input; is it paused or hung?` };
      case "taken":
        return taken;
      case "lost":
      case "closed":
        return { fate: kind, reason };
    }
  }

  async #refuse(error: unknown, uuid: string, name: string): Promise<never> {
    const libvirt = error instanceof VirtxError ? error.libvirt : undefined;
    const what = msg`Cannot open the console of VM "${name}"`;
    if (libvirt?.code === ErrorCode.operationInvalid) {
      throw new VirtxError("wrong_state", msg`${what}: it is not running`, { cause: error, libvirt });
    }
    if (libvirt?.code === ErrorCode.operationFailed) {
      const why = msg`another user is connected (${libvirt.message}); use --force to take over`;
      throw new VirtxError("conflict", coded("force_takes_console", msg`${what}: ${why}`), {
        cause: error,
        libvirt,
      });
    }
    if (libvirt?.code === ErrorCode.internalError && !hasConsole(await this.#o.hypervisor.liveXml(uuid))) {
      const why = msg`it has none; add a serial device of type pty to it (virsh edit), and restart it`;
      throw new VirtxError("conflict", msg`${what}: ${why}`, { cause: error, libvirt });
    }
    throw error;
  }

  #nameOf(uuid: string): string {
    return this.#o.inventory.vm(uuid)?.name ?? uuid;
  }
}
