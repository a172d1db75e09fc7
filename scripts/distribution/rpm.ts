// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname } from "node:path";
import project from "../../deno.json" with { type: "json" };
import type { Architecture } from "../../lib/model/architecture.ts";
import { PACKAGED_SERF, SERF_UNIT_PATH } from "../../lib/setup/serf_unit.ts";
import { must } from "../command.ts";
import { exists } from "../files.ts";
import { AFTER_INSTALLATION, BEFORE_REMOVAL, DESCRIPTION, OWN_DIRECTORIES, SUMMARY } from "./contents.ts";
import { stampFiles } from "./source_date.ts";

/** The name of the package's file for this machine. */
export const RPM_NAME: string = rpmName(Deno.build.arch);

function rpmName(arch: Architecture): string {
  return `virtxd-${project.version}-1.${arch}.rpm`;
}

const USES_PACKAGED_SERF = `grep -qs '^ExecStart=${PACKAGED_SERF} ' ${SERF_UNIT_PATH}`;

/** An upgrade that removed Serf would go unnoticed until the next boot. */
const KEEP_SERF = `%pre
if ${USES_PACKAGED_SERF}; then
  echo "This host runs ${PACKAGED_SERF}, which this package lacks. Build it on a machine with Go." >&2
  exit 1
fi`;

/**
 * Makes the package for openSUSE, Fedora and their relatives, and returns its path.
 * @param root has the files
 * @param work a directory that rpmbuild may use
 * @param maintainer a name and a mail address, as `Name <address>`
 */
export async function buildRpm(
  root: string,
  work: string,
  directory: string,
  arch: Architecture = Deno.build.arch,
  maintainer?: string,
): Promise<string> {
  const hasSerf = await exists(root + PACKAGED_SERF);
  const ownDirectories = [...OWN_DIRECTORIES, ...hasSerf ? [dirname(PACKAGED_SERF)] : []];
  const found = await must(["find", root, "!", "-type", "d", "-printf", "/%P\\n"]);
  const others = found.trim().split("\n").filter((path) =>
    !ownDirectories.some((own) => path.startsWith(`${own}/`))
  );
  // rpmbuild's usual steps would strip the executable, and so cut off the program at its end.
  const spec = `%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
%global _buildhost reproducible
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
Name: virtxd
Version: ${project.version}
Release: 1
Summary: ${SUMMARY}
License: ${project.license}${hasSerf ? " AND MPL-2.0 AND Apache-2.0 AND BSD-3-Clause AND MIT" : ""}
${maintainer === undefined ? "" : `Packager: ${maintainer.replaceAll("%", "%%")}`}
AutoReqProv: no
Requires: coreutils, gzip, tar, /usr/bin/flock
Recommends: (libvirt-daemon-kvm or libvirt-daemon-qemu), (qemu-img or qemu-tools)
Recommends: libvirt-daemon-proxy
${hasSerf ? "Provides: bundled(hashicorp-serf)" : "Recommends: hashicorp-serf"}
Recommends: dnsmasq, hwdata, (iproute or iproute2), nftables, openssh-clients, python3-virt-firmware
Recommends: libguestfs, (nfs-utils or nfs-client)

%description
${DESCRIPTION.join("\n")}

%install
cp -a "$VIRTXD_FILES/." "%{buildroot}"

${hasSerf ? "" : KEEP_SERF}

%post
${AFTER_INSTALLATION}

%preun
[ "$1" = 0 ] || exit 0
${BEFORE_REMOVAL}
if ${USES_PACKAGED_SERF}; then systemctl disable --now serf.service || true; fi

%files
%defattr(-,root,root)
${[...ownDirectories, ...others].toSorted().join("\n")}
`;
  await Deno.writeTextFile(`${work}/virtxd.spec`, spec);
  const name = rpmName(arch);
  const macros = { _topdir: `${work}/rpm`, _rpmdir: `${work}/built`, _build_name_fmt: name };
  const defined = Object.entries(macros).map(([macro, value]) => `--define=${macro} ${value}`);
  await must(["rpmbuild", "-bb", "--quiet", `--target=${arch}-linux`, ...defined, `${work}/virtxd.spec`], {
    env: { VIRTXD_FILES: root, ...await stampFiles(root) },
    timeoutMs: 600_000,
  });
  const path = `${directory}/${name}`;
  await Deno.rename(`${work}/built/${name}`, path);
  return path;
}
