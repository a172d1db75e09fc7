// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { LIBVIRT_SETTINGS } from "../../lib/setup/lease_plan.ts";
import { inFreshRoot } from "../fresh/support/fresh_root.ts";
import { commandsOf } from "../long/support/procedures.ts";

const PACKAGES = "libvirt-daemon-system qemu-system-x86 qemu-utils ovmf serf sanlock libvirt-sanlock";

Deno.test("the manual's upgrade to Debian 13 keeps a host's programs and lease settings", async () => {
  const settings = Object.entries(LIBVIRT_SETTINGS).flatMap(([file, values]) =>
    Object.entries(values).map(([key, value]) => ({ file, line: `${key} = ${value}` }))
  );
  const checks = [
    "grep -q trixie /etc/os-release",
    ...settings.map(({ file, line }) => `grep -qx '${line}' ${file}`),
    ...["libvirtd", "qemu-system-x86_64", "qemu-img", "serf"].map((program) => `${program} --version`),
    "sanlock version",
    "ls /usr/lib/*/libvirt/lock-driver/sanlock.so /usr/share/OVMF/OVMF_CODE_4M.fd",
    "test ! -e /usr/share/OVMF/OVMF_CODE.fd",
  ];
  // This root shares the machine's kernel and network, so it neither starts services nor reboots.
  const { code, end } = await inFreshRoot(
    { suite: "bookworm", isWithoutNode: true, packages: ["ca-certificates"] },
    `set -e
    export DEBIAN_FRONTEND=noninteractive
    printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
    echo 'APT::Get::Assume-Yes "true"; APT::Install-Recommends "false";' >/etc/apt/apt.conf.d/50test
    apt-get install ${PACKAGES}
    ${settings.map(({ file, line }) => `echo '${line}' >>${file}`).join("\n")}
    ${commandsOf("Upgrade", 1).filter((line) => /^(find|apt-get) /.test(line)).join("\n")}
    apt-get autoremove
    ${checks.map((check) => `${check} || { echo Failed: ${check}; failed=1; }`).join("\n")}
    test -z "$failed"`,
  );
  assert.equal(code, 0, end);
});
