// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import { cached, hashOf } from "../guest/image_cache.ts";
import { ensureOnly } from "../packages.ts";
import { ROOT } from "../paths.ts";
import { silentProgress } from "../progress.ts";
import type { LabHost } from "./host.ts";

const SCRIPT = `${ROOT}/scripts/lab/modular_libvirt.sh`;
const DAEMONS = ["virtproxyd", "virtqemud", "virtsecretd", "virtnetworkd"];
const BUILD_PACKAGES = [
  "gcc",
  "libglib2.0-dev",
  "libgnutls28-dev",
  "libtirpc-dev",
  "libxml2-dev",
  "libxml2-utils",
  "meson",
  "pkgconf",
  "python3-docutils",
  "rpcsvc-proto",
  "xsltproc",
];

/** Returns a directory with the modular daemons of the installed libvirt. They are compiled once. */
export async function modularDaemons(): Promise<string> {
  const name = await hashOf([await libvirtVersion(), ...DAEMONS, await Deno.readTextFile(SCRIPT)]);
  return await cached(`${ROOT}/.lab/cache/modular-libvirt`, name, (work) => compileDaemons(work, DAEMONS));
}

/** Compiles these daemons below an empty directory, and returns the directory `sbin` that has them. */
export async function compileDaemons(work: string, daemons: readonly string[]): Promise<string> {
  await ensureOnly(silentProgress, BUILD_PACKAGES);
  await must(["sh", SCRIPT, await libvirtVersion(), ...daemons], { cwd: work, timeoutMs: 1_800_000 });
  return `${work}/sbin`;
}

async function libvirtVersion(): Promise<string> {
  return (await must(["virsh", "--version"])).trim();
}

/** Replaces the libvirtd of a bare host by the daemons in `directory`, as RHEL and SUSE run them. */
export async function makeModular(host: LabHost, directory: string): Promise<void> {
  for (const daemon of DAEMONS) await host.install(`${directory}/${daemon}`, `/usr/local/sbin/${daemon}`);
  const script = `cd /etc/libvirt
    systemctl stop libvirtd
    grep -vE '^(tls_|listen_|auth_tcp)' libvirtd.conf >virtqemud.conf
    rm libvirtd.conf
    touch ${DAEMONS.map((daemon) => `${daemon}.conf`).join(" ")}
    systemctl start virtqemud.socket ${DAEMONS.toReversed().join(" ")}`;
  await host.exec(["sh", "-ec", script], { timeoutMs: 240_000 });
}
