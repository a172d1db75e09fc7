// SPDX-License-Identifier: GPL-2.0-or-later
/** These guests have no OS, so this does its part of an unplug (QEMU's acpi_pci_hotplug.rst). */
import { awaitedLater } from "../../../../lib/std/background.ts";
import { settlesWithin } from "../../../../lib/std/timeout.ts";
import type { Subject } from "./subject.ts";

const REGISTERS = { pc: 0xae00, q35: 0xcc0 };
const REMOVALS = 4;
const EJECT = 8;
const SELECT_BUS = 16;
const BUSES = 32;

/** Ejects the PCI devices that QEMU asks for, until the change has ended. */
export async function whileEjecting(
  { site, host, uuid, isRunning }: Subject,
  change: Promise<unknown>,
): Promise<void> {
  const ended = awaitedLater(change);
  const monitor = (commands: readonly string[]) =>
    site.shell(
      host,
      `virsh -q "${commands.map((line) => `qemu-monitor-command ${uuid} --hmp ${line}`).join(";")}"`,
    );
  const base = REGISTERS[(await site.shell(host, `virsh dumpxml ${uuid}`)).includes("pc-q35") ? "q35" : "pc"];
  const select = (bus: number) => `o/w ${base + SELECT_BUS} ${bus}`;
  const reads = Array.from({ length: BUSES }, (_, bus) => [select(bus), `i/w ${base + REMOVALS}`]).flat();
  while (isRunning && !await settlesWithin(500, ended)) {
    for (const [bus, [, slots]] of [...(await monitor(reads)).matchAll(/= (\w+)/g)].entries()) {
      if (Number(slots) !== 0) await monitor([select(bus), `o/w ${base + EJECT} ${slots}`]);
    }
  }
  await change;
}
