// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../../lib/posix/read_if_any.ts";
import { SANLOCK_WORKERS } from "../../lib/setup/sanlock_units.ts";
import { must } from "../command.ts";
import { type ServiceHost, startDaemon } from "./services.ts";
import { SANLOCK_STUBS } from "./shared_storage.ts";
import type { LabRecord } from "./state.ts";
import { until } from "./until.ts";

/**
 * sanlock on the hosts of a lab that is not bare, set up as `virtxd init` does it on the others. The lab only
 * starts the daemons: the lockspace is virtxd's business.
 */

/** libvirt takes the leases that a domain's XML names, and no others. Domains without any may start. */
export const PLUGIN_CONF = "auto_disk_leases = 0\nrequire_lease_for_disks = 0\n";

/**
 * A directory with another sanlock than the machine's, such as Debian 13's on Debian 12. It has the programs
 * sanlock and wdmd, the loader ld-linux-x86-64.so.2 and their libraries, side by side.
 */
const OTHER_SANLOCK = Deno.env.get("VIRTX_LAB_SANLOCK");

const USE_OTHER = `cd /opt/sanlock
for name in sanlock wdmd; do
  mountpoint -q /usr/sbin/$name && continue
  printf '#!/bin/sh\\nexec %s/ld-linux-x86-64.so.2 --library-path %s %s "$@"\\n' $PWD $PWD $PWD/$name >$name.sh
  chmod 755 $name.sh
  mount --bind $name.sh /usr/sbin/$name
done`;

/** Whether the sanlock of lab hosts is older than 3.9, so that its watchdog always takes 60 s. */
export async function labHasFixedFireTimeout(): Promise<boolean> {
  return OTHER_SANLOCK === undefined &&
    /^(sanlock )?3\.[0-8]\./m.test(await must(["/usr/sbin/sanlock", "version"]));
}

/** Returns what prepares a new host so that its watchdog has this time. sanlock obeys that since 3.9. */
export function withFireTimeout(seconds: number): (host: ServiceHost) => Promise<void> {
  return async ({ disk }) => {
    await Deno.mkdir(`${disk}/etc/sanlock`, { recursive: true });
    await Deno.writeTextFile(`${disk}/etc/sanlock/sanlock.conf`, `watchdog_fire_timeout = ${seconds}\n`);
  };
}

async function installOther(host: ServiceHost, directory: string): Promise<void> {
  await Deno.mkdir(`${host.disk}/opt/sanlock`, { recursive: true });
  await must(["cp", "--archive", "--update", `${directory}/.`, `${host.disk}/opt/sanlock`]);
  await host.exec(["sh", "-ec", USE_OTHER]);
}

/**
 * Writes the settings of sanlock and of libvirt's plugin. A host that keeps its name gets its place in the
 * lockspace back at once after a power failure.
 */
export async function configureSanlock(host: ServiceHost, lab: LabRecord): Promise<void> {
  const settings = `our_host_name = ${host.record.uuid}\nuse_watchdog = ${lab.watchdog ? 1 : 0}\n` +
    `max_worker_threads = ${SANLOCK_WORKERS}\n`;
  const path = `${host.disk}/etc/sanlock/sanlock.conf`;
  const present = await readIfAny(path) ?? ""; // a test may have added settings
  await Deno.mkdir(`${host.disk}/etc/sanlock`, { recursive: true });
  if (!present.includes(settings)) await Deno.writeTextFile(path, present + settings);
  await Deno.writeTextFile(`${host.disk}/etc/libvirt/qemu-sanlock.conf`, PLUGIN_CONF);
  await Deno.writeTextFile(`${host.disk}/etc/libvirt/qemu.conf`, 'lock_manager = "sanlock"\n', {
    append: true,
  });
}

/** Starts sanlock unless it runs, and waits until it answers. Its log is /var/log/sanlock.log. */
export async function startSanlock(host: ServiceHost, lab: LabRecord): Promise<void> {
  if (OTHER_SANLOCK !== undefined) await installOther(host, OTHER_SANLOCK);
  if (lab.watchdog) await start(host, "wdmd", ["-D"], ["test", "-S", "/run/wdmd/wdmd.sock"]);
  await start(host, "sanlock", ["daemon", "-D"], ["sanlock", "client", "status"]);
}

async function start(
  host: ServiceHost,
  name: string,
  args: readonly string[],
  question: readonly string[],
): Promise<void> {
  const preload = `LD_PRELOAD=/usr/local/lib/${SANLOCK_STUBS}`;
  // A busy machine must not make them miss their times. Where that is not allowed, nice(1) goes on.
  await host.exec([
    "nice",
    "--adjustment=-15",
    "env",
    preload,
    ...startDaemon(name, [`/usr/sbin/${name}`, ...args]),
  ]);
  await until(
    `${name} on ${host.record.name} to answer`,
    () => host.exec(question).catch(() => undefined), // not yet
    120_000,
  );
}
