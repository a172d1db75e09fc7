// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * libguestfs builds its appliance from the host's kernel modules, which virtxd's sandbox hides. So systemd
 * builds it outside. Only the appliance's QEMU reads a guest's disk, and that stays in the sandbox.
 */
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { runTool, type Tool } from "../posix/run_tool.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { UserFiles } from "../posix/user_files.ts";

const UNITS = "/run/systemd/system";
const UNIT = "virtxd-guestfs.service";
const CACHE = "/var/cache/virtxd-guestfs";
const APPLIANCE = `${CACHE}/appliance`;
const BUILD_S = 900;
const SYSTEMCTL: Tool = { path: "/usr/bin/systemctl", from: "systemd", timeoutMs: 1_000 * (BUILD_S + 60) };
/** Where Debian and the RPM distributions have the appliance's recipe. */
const RECIPES = [`/usr/lib/${Deno.build.arch}-linux-gnu`, "/usr/lib64"].map((lib) =>
  `${lib}/guestfs/supermin.d`
);

/** With --if-newer, supermin(1) only builds it again after packages have changed. */
function applianceUnit(recipe: string): string {
  return `[Unit]
Description=The appliance of libguestfs for virtxd
StartLimitIntervalSec=0

[Service]
Type=oneshot
CacheDirectory=virtxd-guestfs
CacheDirectoryMode=0700
PrivateTmp=yes
PrivateNetwork=yes
TimeoutStartSec=${BUILD_S}
ExecStart=/usr/bin/supermin --build --if-newer --copy-kernel -f ext2 -o ${APPLIANCE} ${recipe}
ExecStart=/usr/bin/touch ${APPLIANCE}/README.fixed
`;
}

/**
 * Brings the appliance up to date, and returns its directory. Undefined if libguestfs can build its own.
 * @throws VirtxError conflict, timeout
 */
export async function applianceForSandbox(): Promise<string | undefined> {
  if (!await exists(UNITS) || await seesModules()) return undefined;
  const found = await Promise.all(RECIPES.map(exists));
  const recipe = RECIPES[found.indexOf(true)];
  if (recipe === undefined) return undefined;
  using files = UserFiles.open();
  // systemd reads a unit that is not active anew at each start.
  files.replace(`${UNITS}/${UNIT}`, applianceUnit(recipe), { mode: 0o644, owner: 0 });
  if ((await runTool(SYSTEMCTL, ["start", UNIT])).code === 0) return APPLIANCE;
  throw new VirtxError(
    "conflict",
    msg`the appliance of libguestfs cannot be built; the host's journal says why`,
  );
}

async function exists(path: string): Promise<boolean> {
  return await unlessMissing(Deno.stat(path)) !== undefined;
}

function seesModules(): Promise<boolean> {
  return Array.fromAsync(Deno.readDir("/usr/lib/modules")).then((entries) => entries.length > 0, () => false);
}
