// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "./cli_host.ts";

/**
 * A boot sector that writes 64 sectors after the other to the disk that it was booted from (INT 13h, AH =
 * 43h).
 */
const DISK_WRITER = "31c08ed88ec0bc007c8816217cbe247c8a16217cb80043cd136683062c7c40ebec00" +
  "6690100040000080000040000000" + "00000000";

/**
 * Creates a VM on the first host whose guest writes its whole disk. Returns its UUID.
 * @param disk a block device, or a file that is made with 64 MiB
 * @param flags more for `virtx vm create`
 */
export async function createDiskWriter(
  desk: CliHost,
  name: string,
  disk: string,
  flags = "",
): Promise<string> {
  const bytes = DISK_WRITER.replaceAll(/../g, "\\x$&");
  const created = await desk.must(`set -e
    [ -b ${disk} ] || truncate -s 64M ${disk}
    printf '${bytes}' | dd of=${disk} conv=notrunc,fsync status=none
    printf '\\x55\\xaa' | dd of=${disk} bs=1 seek=510 conv=notrunc,fsync status=none
    virtx vm create -q --name ${name} --host virt1 --memory 64MiB --cpu-model maximum --disk path=${disk} ${flags}`);
  return created.trim();
}
