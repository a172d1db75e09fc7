// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Finds the files that a definition names in places that virtxd does not know. libvirt keeps gaining such
 * elements, and their files may hold the guest's state, which no migration or backup would take along.
 */
import { normalize } from "node:path/posix";
import { isBelow } from "../model/paths.ts";
import type { OmittedFile } from "../model/storage/backup.ts";
import { attribute, child, children, descend, trimmedText, type XmlElement } from "./xml/element.ts";

const CHARACTER_DEVICES = "serial|parallel|console|channel|redirdev|smartcard|rng/backend";
const IMAGE = "(devices/disk(/backingStore|/mirror)*|os/nvram)";

/** The elements whose paths other checks deal with, or which name no state of the guest. */
const KNOWN = new RegExp(`^(${
  [
    // Text that is only stored or shown to the guest, and may begin with a slash.
    "name|title|description|metadata|sysinfo|seclabel|resource|bootloader(_args)?|os/(cmdline|init\\w*|root)",
    "devices/(disk/(serial|vendor|product)|\\w+/(target|alias)|interface/(filterref|virtualport))",
    // Disks and UEFI variables, which are carried.
    `${IMAGE}/source|os/varstore`,
    // What ties a VM to its host already: see boundParts and localState.
    "os/(kernel|initrd|dtb|acpi/table)|devices/(hostdev|filesystem|input|memory/source|tpm/backend)",
    // Sockets, logs, programs and settings, which each host provides for itself.
    `devices/(${CHARACTER_DEVICES})/(source|log)|devices/(emulator|graphics|audio|smartcard/database)`,
    "devices/(interface/(source|backend|script|downscript|rom)|shmem/server|video/model/acceleration)",
    "blkiotune|launchSecurity",
  ].join("|")
})(/|$)|^(${IMAGE}|devices/rng/backend)$`);

/** Devices, sockets and installed software. They are no state of a guest. */
const SYSTEM_ROOTS = ["/dev", "/proc", "/sys", "/run", "/var/run", "/usr"];
const PATH_ATTRIBUTES = ["file", "path", "dir"];

/** QEMU's options whose files are inputs, logs or sockets. */
const STATELESS_OPTION = new RegExp(`^--?(${
  [
    "fw_cfg|acpitable|smbios|bios|option-rom|kernel|initrd|dtb|append|L|readconfig",
    "chardev|serial|parallel|debugcon|monitor|qmp|gdb|vnc|spice|display|audiodev|netdev|net|nic|D|trace|pidfile",
  ].join("|")
})$`);
/** A path in an argument of QEMU: all of it, the value of a key, or a string in JSON. */
const PATH_IN_ARGUMENT = /(?:^|([\w.-]+)(?:=|"\s*:\s*"))(\/[^,"]+)/g;
/** The keys of such paths that name inputs. `dir` is that of TLS credentials. */
const INPUT_KEYS = ["romfile", "dir"];

/** The files of unknown elements. `element` is the path below `<domain>`: devices/pstore/path. */
export function unknownFiles(domain: XmlElement): readonly OmittedFile[] {
  return withoutSystemFiles(domain.children.flatMap((inner) => [...filesBelow(inner, inner.name)]));
}

/** The files that a backup leaves out although they may hold the guest's state. */
export function filesOutsideBackups(domain: XmlElement): readonly OmittedFile[] {
  const persistentMemory = children(child(domain, "devices"), "memory")
    .map((memory) => trimmedText(descend(memory, "source", "path")))
    .filter((path) => path !== "")
    .map((path) => ({ element: "devices/memory/source/path", path }));
  return [...unknownFiles(domain), ...withoutSystemFiles(persistentMemory)];
}

function* filesBelow(of: XmlElement, element: string): Generator<OmittedFile> {
  if (element === "qemu:commandline") return yield* filesInArguments(of);
  // Read-only firmware comes with each host. A writable one has the variables in the same file.
  if (element === "os/loader" && !isWritableFlash(of)) return;
  if (!KNOWN.test(element)) {
    for (const [key, path] of of.attributes) {
      if (path.startsWith("/") || (path !== "" && PATH_ATTRIBUTES.includes(key))) yield { element, path };
    }
    if (trimmedText(of).startsWith("/")) yield { element, path: trimmedText(of) };
  }
  for (const inner of of.children) yield* filesBelow(inner, `${element}/${inner.name}`);
}

function* filesInArguments(commandline: XmlElement): Generator<OmittedFile> {
  const values = children(commandline, "qemu:arg").map((argument) => attribute(argument, "value") ?? "");
  for (const [index, value] of values.entries()) {
    const option = values[index - 1] ?? "";
    // The files of these objects are keys and passwords.
    const isCredential = /^--?object$/.test(option) && /^(\{.*"qom-type"\s*:\s*")?secret\b/.test(value);
    if (STATELESS_OPTION.test(option) || isCredential) continue;
    for (const [, key = "", path = ""] of value.matchAll(PATH_IN_ARGUMENT)) {
      if (!INPUT_KEYS.includes(key)) yield { element: "qemu:commandline/qemu:arg", path };
    }
  }
}

function isWritableFlash(loader: XmlElement): boolean {
  return attribute(loader, "type") === "pflash" && attribute(loader, "readonly") === "no";
}

function withoutSystemFiles(files: readonly OmittedFile[]): readonly OmittedFile[] {
  return files.filter(({ path }) => !SYSTEM_ROOTS.some((root) => isBelow(normalize(path), root)));
}
