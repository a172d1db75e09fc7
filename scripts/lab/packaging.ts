// SPDX-License-Identifier: GPL-2.0-or-later
/** The form of this machine's libvirt and QEMU: Debian's, or that of the modular stack. */
import { exists } from "../files.ts";

/** modular_units.sh and socket_activator.c, where the modular stack has them. */
export const MODULAR_UNITS = "/usr/sbin/modular-units";
export const SOCKET_ACTIVATOR = "/usr/sbin/socket-activator";

/** RHEL's only QEMU. libvirt takes it if the PATH has none. */
export const RHEL_QEMU = "/usr/libexec/qemu-kvm";

/** Where the modular stack keeps the modules of QEMU that RHEL lacks. */
export const REMOVED_MODULES = "/usr/lib/removed-qemu-modules";

/** The daemons that modular_units.sh runs. */
export const MODULAR_DAEMONS: readonly string[] = [
  "virtqemud",
  "virtproxyd",
  "virtnetworkd",
  "virtnwfilterd",
  "virtsecretd",
  "virtstoraged",
];

export const IS_MODULAR: boolean = await exists(MODULAR_UNITS);

/** The daemon of libvirt that runs the guests. */
export const VM_DAEMON: string = IS_MODULAR ? "virtqemud" : "libvirtd";

export const QEMU: string = IS_MODULAR ? RHEL_QEMU : "/usr/bin/qemu-system-x86_64";
export const QEMU_MODULES = "/usr/lib/x86_64-linux-gnu/qemu";

/** Matches the name of a QEMU's process, and its command. */
export const QEMU_PROCESS = /qemu-(system|kvm)/;
