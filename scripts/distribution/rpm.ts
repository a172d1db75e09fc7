// SPDX-License-Identifier: GPL-2.0-or-later
import project from "../../deno.json" with { type: "json" };
import { must } from "../command.ts";
import { AFTER_INSTALLATION, BEFORE_REMOVAL, DESCRIPTION, OWN_DIRECTORIES, SUMMARY } from "./contents.ts";

/** The name of the package's file. */
export const RPM_NAME = `virtxd-${project.version}-1.${Deno.build.arch}.rpm`;

/**
 * Makes the package for openSUSE, Fedora and their relatives, and returns its path.
 * @param root has the files
 * @param work a directory that rpmbuild may use
 */
export async function buildRpm(root: string, work: string, directory: string): Promise<string> {
  const found = await must(["find", root, "!", "-type", "d", "-printf", "/%P\\n"]);
  const others = found.trim().split("\n").filter((path) =>
    !OWN_DIRECTORIES.some((own) => path.startsWith(`${own}/`))
  );
  // rpmbuild's usual steps would strip the executable, and so cut off the program at its end.
  const spec = `%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
Name: virtxd
Version: ${project.version}
Release: 1
Summary: ${SUMMARY}
License: ${project.license}
AutoReqProv: no
Requires: coreutils, gzip, tar, /usr/bin/flock
Recommends: (libvirt-daemon-kvm or libvirt-daemon-qemu), (qemu-img or qemu-tools), hashicorp-serf
Recommends: dnsmasq, (iproute or iproute2), nftables, openssh-clients

%description
${DESCRIPTION.join("\n")}

%install
cp -a "$VIRTXD_FILES/." "%{buildroot}"

%post
${AFTER_INSTALLATION}

%preun
[ "$1" = 0 ] || exit 0
${BEFORE_REMOVAL}

%files
%defattr(-,root,root)
${[...OWN_DIRECTORIES, ...others].toSorted().join("\n")}
`;
  await Deno.writeTextFile(`${work}/virtxd.spec`, spec);
  const macros = { _topdir: `${work}/rpm`, _rpmdir: `${work}/built`, _build_name_fmt: RPM_NAME };
  const defined = Object.entries(macros).map(([name, value]) => `--define=${name} ${value}`);
  await must(["rpmbuild", "-bb", "--quiet", ...defined, `${work}/virtxd.spec`], {
    env: { VIRTXD_FILES: root },
    timeoutMs: 600_000,
  });
  const path = `${directory}/${RPM_NAME}`;
  await Deno.rename(`${work}/built/${RPM_NAME}`, path);
  return path;
}
