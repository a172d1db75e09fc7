// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "./cli_host.ts";
import { ServingGuest } from "./serving_guest.ts";

/** Starts web1 with an agent, and with ext4 on its disk vdb mounted at /m. */
export async function startWithFileSystem(cli: CliHost): Promise<ServingGuest> {
  await cli.must("mkdir -p /vms/ds && mke2fs -q -t ext4 -E lazy_itable_init=0 /vms/ds/data.raw 128M");
  const guest = await ServingGuest.start(cli, "--disk path=/vms/ds/data.raw,man=managed");
  await guest.shows("mkdir -p /m; mount -t ext4 /dev/vdb /m; grep vdb /proc/mounts", /ext4/);
  await cli.shows("virtx vm guest get web1", /Agent +answers/);
  return guest;
}

/** The consistency of each snapshot of a VM, by its name. */
export async function consistencies(cli: CliHost, vm: string): Promise<Record<string, string>> {
  const lines = await cli.must(`virtx snapshot list ${vm} -o 'template={name} {consistency}'`);
  return Object.fromEntries(lines.trim().split("\n").map((line) => line.split(" ")));
}
