// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { bootDevices } from "../../model/definition/boot_order.ts";
import { fileName } from "../../model/definition/new_paths.ts";
import { networkOf } from "../../model/network.ts";
import type { Disk, Net, Vmdef } from "../../model/vm.ts";
import { Check, type FieldProps } from "../parts/forms.tsx";
import { Group } from "./group.tsx";

/** Its value is that of --boot-order. The devices that it does not name follow, unticked. */
export function BootOrderField({ def, ...props }: FieldProps & { readonly def: Vmdef }): JSX.Element {
  const devices = bootDevices(def);
  const [osDisk] = devices.keys();
  const order = props.value.split(",").filter((name) => devices.has(name));
  const set = (names: readonly string[]): void => props.set(names.join());
  const mover = (name: string, step: -1 | 1): JSX.Element => {
    const from = order.indexOf(name);
    const isPossible = order[from + step] !== undefined;
    // A disabled button would lose the keyboard's focus when its device reaches the end.
    return (
      <button
        type="button"
        class="quiet"
        aria-label={`Move ${name} ${step < 0 ? "up" : "down"}`}
        aria-disabled={!isPossible}
        onClick={({ currentTarget }) => {
          if (isPossible) set(order.toSpliced(from, 1).toSpliced(from + step, 0, name));
          requestAnimationFrame(() => currentTarget.focus());
        }}
      >
        {step < 0 ? "↑" : "↓"}
      </button>
    );
  };
  return (
    <Group {...props} hint="It tries the ticked devices from the top. The OS disk is always among them.">
      <ol class="order">
        {[...new Set([...order, ...devices.keys()])].map((name) => (
          <li key={name}>
            <Check
              value={order.includes(name)}
              isDisabled={name === osDisk}
              set={(isOn) => set(isOn ? [...order, name] : order.filter((other) => other !== name))}
            >
              <code>{name}</code> {titleOf(name, devices.get(name))}
            </Check>
            {order.includes(name) && [mover(name, -1), mover(name, 1)]}
          </li>
        ))}
      </ol>
    </Group>
  );
}

function titleOf(name: string, device: Disk | Net | undefined): string {
  if (device === undefined) return "";
  if ("mac" in device) return `PXE on ${networkOf(device) ?? device.name}`;
  return `${name.startsWith("cdrom") ? "CD-ROM" : "Disk"} ${
    device.label ?? (fileName(device.path) || "(empty)")
  }`;
}
