// SPDX-License-Identifier: GPL-2.0-or-later
import { PosixError } from "../posix/errno.ts";
import { Libc } from "../posix/libc.ts";

const WITHOUT_PROCESS = /<domstatus [^>]*\bpid='0'/;

/**
 * Describes a phantom: a domain that libvirt counts as active, although it has no process. libvirtd 9.0
 * leaves one if it dies just before it starts QEMU. Neither a destroy nor a restart removes it. A domain that
 * is being started looks the same for a moment.
 * @param statusFile libvirt's file with the state of an active domain
 * @returns what an administrator has to do, or undefined if the domain is no phantom or that is not known
 */
export function describePhantom(statusFile: string): string | undefined {
  using libc = Libc.open();
  try {
    if (!WITHOUT_PROCESS.test(libc.readKernelFile(statusFile))) return undefined;
  } catch (error) {
    if (error instanceof PosixError) return undefined;
    throw error;
  }
  return "libvirt here keeps the VM without a process; if that stays so, " +
    `stop libvirtd (or virtqemud) here, remove ${statusFile}, and start it again`;
}
