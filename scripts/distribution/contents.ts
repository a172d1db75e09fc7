// SPDX-License-Identifier: GPL-2.0-or-later
import { cp } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { gzipSync } from "node:zlib";
import { guestsUnit, guestsUnitPaths, PACKAGED_UNITS } from "../../lib/setup/guests_unit.ts";
import { GROUP } from "../../lib/setup/membership.ts";
import { networkUnit, PACKAGED_NETWORK_UNIT_PATH } from "../../lib/setup/network_unit.ts";
import {
  PACKAGED_MARK,
  PACKAGED_PROGRAM,
  PACKAGED_UNIT,
  PACKAGED_UNIT_PATH,
} from "../../lib/setup/service_unit.ts";
import { must } from "../command.ts";
import { BUILT_EXECUTABLE } from "../executable.ts";
import { ROOT } from "../paths.ts";

/** What both kinds of packages say of themselves. */
export const SUMMARY = "Manager of virtual machines on a cluster of KVM hosts";
export const DESCRIPTION = [
  "virtxd runs on every host, and serves the API of the whole cluster. virtx is",
  "its command line. The service starts after virtxd init, join or install.",
];

const SHARE = "/usr/share/virtxd";
const DOCUMENTS = "/usr/share/doc/virtxd";

/** The directories that belong to the package alone. */
export const OWN_DIRECTORIES = [SHARE, DOCUMENTS, dirname(guestsUnitPaths(PACKAGED_UNITS).link)];

/** Files of the project, by their place in the package. */
const COPIES: Readonly<Record<string, string>> = {
  [PACKAGED_PROGRAM]: BUILT_EXECUTABLE,
  [`${SHARE}/alerts.yml`]: `${ROOT}/lib/diagnostics/alerts.yml`,
  [`${SHARE}/dashboard.json`]: `${ROOT}/lib/diagnostics/dashboard.json`,
  [`${SHARE}/ansible/inventory.sh`]: `${ROOT}/scripts/distribution/ansible/inventory.sh`,
  [`${SHARE}/ansible/vm.yml`]: `${ROOT}/scripts/distribution/ansible/vm.yml`,
};

/** Files that the command line prints, with its arguments. */
const PRINTED: Readonly<Record<string, readonly string[]>> = {
  "/usr/share/bash-completion/completions/virtx": ["completion", "bash"],
  "/usr/share/fish/vendor_completions.d/virtx.fish": ["completion", "fish"],
  // Debian's zsh looks only at the first place, and that of others only at the second.
  "/usr/share/zsh/vendor-completions/_virtx": ["completion", "zsh"],
  "/usr/share/zsh/site-functions/_virtx": ["completion", "zsh"],
  "/usr/share/man/man1/virtx.1.gz": ["man"],
  [`${SHARE}/apply.schema.json`]: ["schema"],
  [`${DOCUMENTS}/copyright`]: ["licences"],
};

const HAS_SYSTEMD = "[ -d /run/systemd/system ]";

/** Shell commands for after an installation or upgrade. A restart of virtxd does not affect the guests. */
export const AFTER_INSTALLATION =
  `if command -v systemd-sysusers >/dev/null; then systemd-sysusers virtxd.conf; fi
if ${HAS_SYSTEMD}; then systemctl daemon-reload && systemctl try-restart virtxd-network.service virtxd.service || true; fi`;

/** Shell commands for before a removal. The keys, the settings and the VMs stay. */
export const BEFORE_REMOVAL =
  `if ${HAS_SYSTEMD}; then systemctl disable --now virtxd.service virtxd-network.service || true; systemctl stop virtxd-guests.service || true; fi
rm -rf /var/cache/virtxd /var/cache/virtxd-guestfs`;

/**
 * Writes the files of the package below a directory that stands for /.
 * @param executable the one to package. It may be for another architecture, and is not run
 */
export async function layOut(root: string, executable: string = BUILT_EXECUTABLE): Promise<void> {
  const placeFor = async (path: string) => {
    await Deno.mkdir(dirname(root + path), { recursive: true });
    return root + path;
  };
  for (const [path, source] of Object.entries(COPIES)) await Deno.copyFile(source, await placeFor(path));
  await cp(`${ROOT}/lib/docs`, `${root}${DOCUMENTS}/manual`, { recursive: true });
  const client = await placeFor("/usr/bin/virtx");
  await Deno.symlink("virtxd", client);
  for (const [path, args] of Object.entries(PRINTED)) {
    const bytes = new TextEncoder().encode(await must([client, ...args]));
    await Deno.writeFile(await placeFor(path), path.endsWith(".gz") ? gzipSync(bytes) : bytes);
  }
  if (executable !== BUILT_EXECUTABLE) await Deno.copyFile(executable, root + PACKAGED_PROGRAM);
  await Deno.copyFile(`${executable}.cdx.json`, await placeFor(`${DOCUMENTS}/virtxd.cdx.json`));
  const notes = await Deno.readFile(`${ROOT}/lib/docs/changelog.md`);
  await Deno.writeFile(await placeFor(`${DOCUMENTS}/changelog.gz`), gzipSync(notes));
  await Deno.symlink("virtx.1.gz", await placeFor("/usr/share/man/man1/virtxd.1.gz"));
  await Deno.writeTextFile(await placeFor(PACKAGED_UNIT_PATH), PACKAGED_UNIT);
  await Deno.writeTextFile(
    await placeFor(PACKAGED_NETWORK_UNIT_PATH),
    networkUnit(PACKAGED_PROGRAM, PACKAGED_MARK),
  );
  const guests = guestsUnitPaths(PACKAGED_UNITS);
  await Deno.writeTextFile(await placeFor(guests.unit), guestsUnit(PACKAGED_PROGRAM, PACKAGED_MARK));
  await Deno.symlink(`../${basename(guests.unit)}`, await placeFor(guests.link));
  await Deno.writeTextFile(await placeFor("/usr/lib/sysusers.d/virtxd.conf"), GROUP);
  await must(["chmod", "-R", "u=rwX,go=rX", root]); // whatever the umask is
}
