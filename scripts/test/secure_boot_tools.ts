// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import { ROOT } from "../paths.ts";

/** The version in Debian 13. Debian 12 has none. */
const VIRT_FIRMWARE = "virt-firmware==24.11";

/** Debian's signed shim, and a tar file with virt-firmware below tool/. They are downloaded once. */
export async function secureBootTools(): Promise<{ readonly shim: Uint8Array; readonly tool: Uint8Array }> {
  const directory = `${ROOT}/.lab/cache/secure-boot`;
  // A lab's host runs Debian's Python, whichever one comes first in this machine's PATH.
  const download = `set -e; [ -f "$0/tool.tar" ] && exit; mkdir -p "$0"; cd "$0"
    apt-get download shim-signed; dpkg -x shim-signed_*.deb .; rm shim-signed_*.deb
    python3 -m pip --python /usr/bin/python3 install -q --no-compile --target tool ${VIRT_FIRMWARE}
    tar cf unfinished tool; mv unfinished tool.tar`;
  await must(["sh", "-c", download, directory], { timeoutMs: 600_000 });
  return {
    shim: await Deno.readFile(`${directory}/usr/lib/shim/shimx64.efi.signed`),
    tool: await Deno.readFile(`${directory}/tool.tar`),
  };
}
