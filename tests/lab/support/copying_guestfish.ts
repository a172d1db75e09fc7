// SPDX-License-Identifier: GPL-2.0-or-later
/** Lab hosts cannot build the appliance of libguestfs, so their tests check the disk that it is given. */
import assert from "node:assert/strict";
import type { LabHost } from "../../../scripts/lab/host.ts";
import type { CliHost } from "./cli_host.ts";

/** Takes guestfish's first command, which adds the drive, and copies that drive. */
const COPYING_GUESTFISH = `#!/bin/bash
read -r line
socket=$(printf %b "$(grep -o 'server:unix:[^" ]*' <<< "$line")")
qemu-img convert -f raw -O raw "nbd+unix://?socket=\${socket#server:unix:}" /tmp/drive.raw
echo 'libguestfs: error: only copied' >&2
exit 1
`;

/** Call it before the host's daemon starts. */
export async function installCopyingGuestfish(host: LabHost): Promise<void> {
  await host.exec(["install", "-D", "/dev/stdin", "/tmp/bin/guestfish"], { stdin: COPYING_GUESTFISH });
  await host.exec(["mount", "-t", "overlay", "-o", "lowerdir=/tmp/bin:/usr/bin", "overlay", "/usr/bin"]);
}

/** Asserts the byte in the second MiB of the first disk that `snapshot files` opens. */
export async function requireSnapshotByte(desk: CliHost, vm: string, snapshot: string, byte: number) {
  assert.match((await desk.sh(`virtx snapshot files ${vm} ${snapshot} /`)).stderr, /only copied/);
  await desk.must(`qemu-io -f raw -c 'read -P ${byte} 1M 1M' /tmp/drive.raw && rm /tmp/drive.raw`);
}
