// SPDX-License-Identifier: GPL-2.0-or-later
import project from "../../deno.json" with { type: "json" };
import { type Architecture, DEBIAN_NAMES } from "../../lib/model/architecture.ts";
import { must } from "../command.ts";
import { AFTER_INSTALLATION, BEFORE_REMOVAL, DESCRIPTION, SUMMARY } from "./contents.ts";
import { stampFiles } from "./source_date.ts";

/** The name of the package's file for this machine. */
export const DEB_NAME: string = debName(Deno.build.arch);

function debName(arch: Architecture): string {
  return `virtxd_${project.version}_${DEBIAN_NAMES[arch]}.deb`;
}

/**
 * Makes the package for Debian, and returns its path.
 * @param root has the files, and gets the directory DEBIAN
 * @param maintainer a name and a mail address, as `Name <address>`
 */
export async function buildDeb(
  root: string,
  directory: string,
  arch: Architecture = Deno.build.arch,
  maintainer: string = "The authors of virtxd",
): Promise<string> {
  const qemu = arch === "x86_64" ? "qemu-system-x86" : "qemu-system-arm, qemu-efi-aarch64";
  // A host needs what is recommended. A machine that only has the command line does not.
  const control = `Package: virtxd
Version: ${project.version}
Architecture: ${DEBIAN_NAMES[arch]}
Maintainer: ${maintainer}
Section: admin
Priority: optional
Installed-Size: ${await installedKiB(root)}
Depends: libc6, libgcc-s1
Recommends: libvirt-daemon-system (>= 9), ${qemu}, qemu-utils, serf,
 ca-certificates, dnsmasq-base, iproute2, nftables, openssh-client, pci.ids, procps, python3-virt-firmware,
 guestfish, nfs-common
Suggests: gocryptfs, rclone, restic
Description: ${[SUMMARY, ...DESCRIPTION].join("\n ")}
`;
  const script = (action: string, commands: string) =>
    `#!/bin/sh\nset -e\n[ "$1" = ${action} ] || exit 0\n${commands}\n`;
  const sums = await must(["find", "usr", "-type", "f", "-exec", "md5sum", "{}", "+"], { cwd: root });
  const files = {
    control,
    md5sums: `${sums.trimEnd().split("\n").sort().join("\n")}\n`,
    postinst: script("configure", AFTER_INSTALLATION),
    prerm: script("remove", BEFORE_REMOVAL),
  };
  await must(["mkdir", "--mode=755", `${root}/DEBIAN`]);
  for (const [name, text] of Object.entries(files)) {
    await Deno.writeTextFile(`${root}/DEBIAN/${name}`, text);
    await Deno.chmod(`${root}/DEBIAN/${name}`, text.startsWith("#!") ? 0o755 : 0o644);
  }
  const path = `${directory}/${debName(arch)}`;
  await must(["dpkg-deb", "--build", "--root-owner-group", "-Zgzip", root, path], {
    env: await stampFiles(root),
    timeoutMs: 600_000,
  });
  return path;
}

/** Counts as dpkg-gencontrol does. The result of du would depend on the file system. */
async function installedKiB(root: string): Promise<number> {
  const sizes = await must(["find", root, "-type", "d", "-printf", "1\\n", "-o", "-printf", "%s\\n"]);
  return sizes.trim().split("\n").reduce((sum, bytes) => sum + Math.ceil(Number(bytes) / 1024), 0);
}
