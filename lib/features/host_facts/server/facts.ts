// SPDX-License-Identifier: GPL-2.0-or-later
import type { Core } from "../../../daemon/feature.ts";
import type { HostFacts } from "../../../model/api.gen.ts";
import { errorMessage } from "../../../model/error.ts";
import { dotted } from "../../../model/version_number.ts";
import { MOUNTS_FILE, mountsIn } from "../../../posix/mounts.ts";
import { SingleFlight } from "../../../std/single_flight.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import { readDevices } from "./devices.ts";
import { readDisks } from "./disks.ts";
import { listInterfaces, readNics } from "./nics.ts";
import { outdatedVms } from "./outdated_vms.ts";
import { PciNames } from "./pci_names.ts";
import { Sysfs } from "./sysfs.ts";

/** Less than `host get` waits for the whole answer. */
const SOURCE_MS = 3_000;

type Sources = { readonly [Field in keyof HostFacts]?: () => HostFacts[Field] | Promise<HostFacts[Field]> };

export function hostFactsReader({ libc, hypervisor, monitor }: Core): () => Promise<HostFacts> {
  const sysfs = new Sysfs(libc);
  const names = new PciNames();
  return factsReader({
    uptime: () => Math.floor(parseFloat(libc.readKernelFile("/proc/uptime"))),
    kernel: () => libc.readKernelFile("/proc/sys/kernel/osrelease").trim(),
    libvirt: () => dotted(hypervisor.libvirtVersion),
    qemu: async () => dotted(await hypervisor.hypervisorVersion()),
    nics: async () => await readNics(sysfs, await listInterfaces()),
    disks: () => readDisks(sysfs, mountsIn(libc.readKernelFile(MOUNTS_FILE))),
    devices: () => readDevices(sysfs, names),
    outdated: () => outdatedVms([...monitor.domains()], hypervisor, libc),
  });
}

/** A source that fails or hangs costs only its own field. Requests share its run, so it blocks one thread. */
export function factsReader(sources: Sources, timeoutMs: number = SOURCE_MS): () => Promise<HostFacts> {
  const flights = Object.entries(sources).map(([field, read]) => ({
    field,
    flight: new SingleFlight<unknown>(async () => await read()),
  }));
  return async () => {
    const unknown: HostFacts["unknown"][number][] = [];
    const entries = await Promise.all(flights.map(async ({ field, flight }) => {
      const fail = (reason: string): undefined => void unknown.push({ field, reason });
      const reading = flight.run();
      const value = await settlesWithin(timeoutMs, reading)
        ? await reading.catch((error) => fail(errorMessage(error)))
        : fail("the query timed out");
      return [field, value];
    }));
    return { ...Object.fromEntries(entries), unknown };
  };
}
