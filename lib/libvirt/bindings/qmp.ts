// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../../model/error.ts";
import { parseIfJson } from "../../std/json.ts";
import type { Domain } from "./domain.ts";
import { cString, OutPointer, takeString } from "./memory.ts";

const Reply = z.union([
  z.object({ error: z.object({ desc: z.string() }) }),
  z.object({ return: z.unknown() }),
]);

/**
 * virDomainQemuMonitorCommand: runs a QMP command, and returns its result. libvirt marks the guest as tainted
 * until its QEMU ends, so this is only for what libvirt's own API cannot do.
 *
 * @throws VirtxError refused: QEMU has refused it; unavailable: libvirt-qemu.so.0 is not installed
 */
export async function qmp(domain: Domain, execute: string, parameters: object): Promise<unknown> {
  const send = domain.libvirt.virDomainQemuMonitorCommand;
  if (send === null) throw new VirtxError("unavailable", "libvirt-qemu.so.0 is not installed");
  const command = cString(JSON.stringify({ execute, arguments: parameters }));
  const result = new OutPointer();
  await domain.call((_libvirt, pointer) => send(pointer, command, result.buffer, 0));
  const text = result.value === null ? "" : takeString(domain.libvirt, result.value);
  const reply = Reply.safeParse(parseIfJson(text)).data;
  if (reply === undefined) throw new VirtxError("refused", `QEMU's reply to ${execute} is unreadable`);
  if ("error" in reply) throw new VirtxError("refused", `QEMU refuses ${execute}: ${reply.error.desc}`);
  return reply.return;
}
