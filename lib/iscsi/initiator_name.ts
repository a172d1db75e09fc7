// SPDX-License-Identifier: GPL-2.0-or-later
import { isIscsiName } from "../model/storage/iscsi.ts";
import { readIfAny } from "../posix/read_if_any.ts";

/** Where open-iscsi keeps the name of a host. */
const NAME_FILE = "/etc/iscsi/initiatorname.iscsi";

/** How the names begin that QEMU makes up. It appends the UUID of the VM. */
export const QEMU_PREFIX = "iqn.2008-11.org.linux-kvm:";

/**
 * The name by which targets know this host: that of its kernel's initiator, so that one entry in a target's
 * list of initiators serves both. A host without one has a name with its UUID.
 */
export async function initiatorName(hostUuid: string, file = NAME_FILE): Promise<string> {
  const text = await readIfAny(file) ?? "";
  const name = /^\s*InitiatorName\s*=\s*(\S+)/m.exec(text)?.[1] ?? "";
  return isIscsiName(name) ? name : `${QEMU_PREFIX}host-${hostUuid}`;
}
