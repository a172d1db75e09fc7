// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Bind mounts as units of systemd.mount(5), since virtxd's sandbox forbids mounting. A unit is also the only
 * record that a directory is adopted.
 */
import { VirtxError } from "../../../model/error.ts";
import { runInForeground } from "../../../posix/foreground.ts";
import { readPoolUnit, readPoolUnits, unitName, writePoolUnit } from "../../../setup/mount_unit.ts";
import { Systemd } from "../../../setup/systemd.ts";
import type { AdoptedDirectory } from "../model/directory.ts";

const MARK = "# Written by virtx storage adopt, whose --undo removes it.";

/** The default dependencies would order it before local-fs.target, although /vms may need the network. */
export function mountUnit({ directory, pool }: AdoptedDirectory): string {
  return `${MARK}
[Unit]
Description=virtxd pool ${pool}
DefaultDependencies=no
RequiresMountsFor=/vms/ds "${directory}"
After=local-fs.target
Before=libvirtd.service virtqemud.service libvirt-guests.service virtxd.service umount.target
Conflicts=umount.target

[Mount]
What=${directory}
Where=${pool}
Type=none
Options=bind

[Install]
WantedBy=multi-user.target
`;
}

/** Undefined for a unit of somebody else. */
export function parseMountUnit(text: string): AdoptedDirectory | undefined {
  const directory = /^What=(.+)$/m.exec(text)?.[1];
  const pool = /^Where=(.+)$/m.exec(text)?.[1];
  return text.startsWith(MARK) && directory && pool ? { directory, pool } : undefined;
}

export async function adoptedDirectories(): Promise<readonly AdoptedDirectory[]> {
  return (await readPoolUnits()).flatMap((text) => parseMountUnit(text) ?? []);
}

export async function hasUnit(pool: string): Promise<boolean> {
  return await readPoolUnit(pool) !== undefined;
}

export function writeUnit(adopted: AdoptedDirectory): void {
  writePoolUnit(adopted.pool, mountUnit(adopted));
}

export async function mount({ directory, pool }: AdoptedDirectory, isMounted: boolean): Promise<void> {
  if (await Systemd.find()) {
    await run("systemctl", "daemon-reload");
    await run("systemctl", "enable", "--quiet", "--now", unitName(pool));
  } else if (!isMounted) await run("mount", "--bind", directory, pool);
}

/** A pool that is in use stays mounted, also after a reboot. */
export async function unmount(pool: string, isMounted: boolean): Promise<void> {
  if (await Systemd.find()) {
    await run("systemctl", "stop", unitName(pool));
    await run("systemctl", "disable", "--quiet", unitName(pool));
  } else if (isMounted) await run("umount", pool);
}

async function run(...argv: readonly string[]): Promise<void> {
  if (await runInForeground({ argv, env: { PATH: Deno.env.get("PATH") ?? "" } }) === 0) return;
  throw new VirtxError("storage", `${argv.join(" ")} has failed; the host's journal says why`);
}
