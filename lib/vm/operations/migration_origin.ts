// SPDX-License-Identifier: GPL-2.0-or-later
import { isUuid } from "../../model/uuid.ts";

const ORIGIN = "from host ", AUTOSTART = ", started with its host";

/**
 * The message in the record of a migration until it fails. The record moves with the VM. It tells the target
 * where the VM came from and whether to start it with the host, which libvirt forgets. This has to be in the
 * message: records have the fields of the prototype (domain-xml.md), which has no others for it.
 */
export function originMessage(source: string, { autostart }: { readonly autostart: boolean }): string {
  return ORIGIN + source + (autostart ? AUTOSTART : "");
}

/** Whether the message says that the VM is started with its host. */
export function startsWithHost(message: string): boolean {
  return message.startsWith(ORIGIN) && message.endsWith(AUTOSTART);
}

/** The source that the message names, or an empty text. */
export function originOf(message: string): string {
  const [source = ""] = message.startsWith(ORIGIN) ? message.slice(ORIGIN.length).split(",") : [];
  return isUuid(source) ? source : ""; // the prototype's, say
}
