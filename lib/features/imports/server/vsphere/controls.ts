// SPDX-License-Identifier: GPL-2.0-or-later
import type { XmlElement } from "../../../../domain_xml/xml/element.ts";
import { orFailure, VirtxError } from "../../../../model/error.ts";
import type { Controls, FoundNic } from "../plans/source.ts";
import { connectsAtStart, DEVICES, devicesOf, isConnected, macOf } from "./inventory.ts";
import type { Session } from "./session.ts";
import { field, type ManagedObject, property, resent } from "./soap.ts";

const PRIVILEGES: readonly string[] = [
  "VirtualMachine.Interact.PowerOff",
  "VirtualMachine.Interact.PowerOn",
  "VirtualMachine.Interact.DeviceConnection",
  "VirtualMachine.Config.EditDevice",
];

export type ReadVm = (paths: readonly string[]) => Promise<ManagedObject>;

/** All that is ever changed in vSphere. An answer can get lost, so the state afterwards decides. */
export class VsphereControls implements Controls {
  constructor(private readonly session: Session, private readonly read: ReadVm) {}

  async obstacles(): Promise<readonly string[]> {
    const lacking = await this.session.lacking(await this.read([]), PRIVILEGES);
    return lacking.map((privilege) => `the user in vSphere lacks the privilege ${privilege}`);
  }

  async isOff(): Promise<boolean> {
    const vm = await this.read(["runtime.powerState", "runtime.connectionState"]);
    // vCenter keeps showing the last state that it has seen.
    if (property(vm, "runtime.connectionState") !== "connected" || !property(vm, "runtime.powerState")) {
      throw new VirtxError("unavailable", "vSphere has lost contact with the original");
    }
    return property(vm, "runtime.powerState") === "poweredOff";
  }

  async shutDown(): Promise<void> {
    await this.session.call("ShutdownGuest", await this.read([]));
  }

  async setPower(isOn: boolean): Promise<void> {
    if (await this.isOff() !== isOn) return;
    const failure = await orFailure(
      this.session.runTask(isOn ? "PowerOnVM_Task" : "PowerOffVM_Task", await this.read([])),
    );
    if (await this.isOff() === isOn) throw notDone(`power the original ${isOn ? "on" : "off"}`, failure);
  }

  async disconnect(): Promise<void> {
    await this.#setNics("disconnect", () => ({ connectsAtStart: false, isUp: false }));
  }

  async restoreNics(nics: readonly FoundNic[]): Promise<void> {
    await this.#setNics("reconnect", (mac) => nics.find((nic) => nic.mac === mac));
  }

  async #setNics(
    verb: string,
    wantedOf: (mac: string) => Pick<FoundNic, "connectsAtStart" | "isUp"> | undefined,
  ): Promise<void> {
    const paths = [DEVICES, "runtime.powerState"];
    const changesFor = (vm: ManagedObject): readonly XmlElement[] => {
      const isOn = property(vm, "runtime.powerState") === "poweredOn";
      return devicesOf(vm).filter(macOf).flatMap((device) => {
        const wanted = wantedOf(macOf(device));
        if (!wanted) return [];
        if (
          connectsAtStart(device) === wanted.connectsAtStart && (!isOn || isConnected(device) === wanted.isUp)
        ) return [];
        return field(
          "deviceChange",
          field("operation", "edit"),
          edited(device, wanted.connectsAtStart, isOn && wanted.isUp),
        );
      });
    };
    const vm = await this.read(paths);
    if (changesFor(vm).length === 0) return;
    const failure = await orFailure(
      this.session.runTask("ReconfigVM_Task", vm, field("spec", changesFor(vm))),
    );
    if (changesFor(await this.read(paths)).length > 0) throw notDone(`${verb} the original's NICs`, failure);
  }
}

/** An edit replaces the device, so the rest goes back as it came. */
function edited(device: XmlElement, startConnected: boolean, connected: boolean): XmlElement {
  const values = new Map(Object.entries({ startConnected, connected }));
  const parts = device.children.map((part) =>
    part.name !== "connectable" ? part : {
      ...part,
      children: part.children.map((one) =>
        values.has(one.name) ? field(one.name, `${values.get(one.name)}`) : one
      ),
    }
  );
  return resent({ ...device, name: "device", children: parts });
}

function notDone(what: string, failure: VirtxError | void): VirtxError {
  return new VirtxError(
    "conflict",
    `cannot ${what}: ${failure ? failure.message : "vSphere shows no change"}`,
  );
}
