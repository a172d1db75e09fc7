// SPDX-License-Identifier: GPL-2.0-or-later
import { cluster } from "../live/store.ts";
import { Empty, useTitle } from "../parts/basics.tsx";
import { lazy, loadStyles } from "../parts/lazy.tsx";
import type { ConsoleProps } from "./frame.tsx";

const Screen = lazy(async () => (await import("./screen.tsx")).Screen);
const Serial = lazy(async () =>
  (await Promise.all([import("./serial.tsx"), loadStyles("xterm.css")]))[0].Serial
);

/** The screen or the serial console of a VM, in the whole window. */
export function ConsoleScreen(
  { uuid, kind, notes }: Pick<ConsoleProps, "notes"> & { uuid: string; kind: "screen" | "serial" },
) {
  const vm = cluster.vms.get(uuid);
  useTitle(`${cluster.vmName(uuid)}: ${kind === "screen" ? "VNC console" : "serial console"}`);
  if (vm && cluster.mayOperate(vm)) {
    return kind === "screen" ? <Screen vm={vm} notes={notes} /> : <Serial vm={vm} notes={notes} />;
  }
  const refusal = cluster.may("operator") ? "Your token is for other VMs" : "Consoles need the operator role";
  return (
    <main class="login">
      <h1 class="unseen">Console</h1>
      {notes}
      <Empty
        icon="screen"
        title={vm ? refusal : "VM not found"}
      >
        {!vm && (
          <p>
            <a href={`/ui/vms/${uuid}`}>See whether the trash has it</a>
          </p>
        )}
        <a href="/ui/vms">Show all VMs</a>
      </Empty>
    </main>
  );
}
