// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells a Linux guest the former names of its NICs, by udev rules, which need no recent systemd. */
import { VirtxError } from "../../../../model/error.ts";
import { inBackground } from "../../../../std/background.ts";
import { Guestfish, toBytes } from "../../../../storage/guestfish.ts";

const RULES_DIRECTORY = "/etc/udev/rules.d";
const RULES_FILE = `${RULES_DIRECTORY}/70-virtx-nic-names.rules`;
/** Of ifupdown, netplan, networkd, NetworkManager, RHEL and SUSE. */
const CONFIGURATION = [
  "/etc/network/interfaces",
  "/etc/network/interfaces.d/*",
  "/etc/netplan/*.yaml",
  "/etc/systemd/network/*.network",
  "/etc/NetworkManager/system-connections/*",
  "/etc/sysconfig/network*/ifcfg-*",
];
const FILES_MAX = 256;
const FILE_MAX_BYTES = 1 << 18;
/** The names that depend on where a NIC is plugged in. */
const NAME_BY_PLACE = /(?<![a-z\d])en[ops]\d[a-z\d]{0,11}(?![a-z\d*])/g;

interface WantedNames {
  readonly nics: readonly { readonly mac: string; readonly names: readonly string[] }[];
  /** Whether the original had just one. */
  readonly isOnlyNic: boolean;
}

/**
 * Writes the rules into the guest.
 * @param disks files that virtxd has just made
 * @returns warnings
 */
export async function keepNicNames(
  disks: readonly string[],
  wanted: WantedNames,
  signal?: AbortSignal,
): Promise<readonly string[]> {
  await using fish = new Guestfish("rw");
  const cancel = (): void => inBackground(fish[Symbol.asyncDispose]());
  signal?.addEventListener("abort", cancel);
  try {
    signal?.throwIfAborted();
    for (const path of disks) {
      await fish.ask("add-drive", toBytes(path), `format:${path.endsWith(".qcow2") ? "qcow2" : "raw"}`);
    }
    await fish.launch();
    const warnings = await editSystems(fish, wanted);
    await fish.ask("shutdown"); // only this reports a failed write
    return warnings;
  } catch (error) {
    throw signal?.aborted ? new VirtxError("cancelled", "it was cancelled", { cause: error }) : error;
  } finally {
    signal?.removeEventListener("abort", cancel);
  }
}

/**
 * Names each NIC as the guest's configuration does. A guest with names such as eth0 needs no rule.
 * @param configuration the names and the content of its files
 * @returns unplaced: the names in it that may be those of the NICs without a rule
 */
export function nameRules(
  configuration: string,
  { nics, isOnlyNic }: WantedNames,
): { readonly rules: readonly string[]; readonly unplaced: readonly string[] } {
  const unused = new Set(configuration.replace(/#.*/g, "").match(NAME_BY_PLACE));
  const [onlyName] = isOnlyNic && unused.size === 1 ? unused : [];
  const rules = nics.flatMap(({ mac, names }) => {
    // Old guests of VMware have names such as eno16777736, which the slot does not tell.
    const mayBeAny = names.length === 0 || onlyName?.startsWith("eno");
    const name = names.find((name) => unused.has(name)) ?? (mayBeAny ? onlyName : undefined);
    if (name === undefined) return [];
    unused.delete(name);
    // VLANs and bonds have the same address, but no driver.
    return `SUBSYSTEM=="net", ACTION=="add", DRIVERS=="?*", ATTR{address}=="${mac}", NAME="${name}"`;
  });
  return { rules, unplaced: rules.length < nics.length ? [...unused].slice(0, 16) : [] };
}

async function editSystems(fish: Guestfish, wanted: WantedNames): Promise<readonly string[]> {
  const warnings: string[] = [];
  let hasLinux = false;
  for (const root of linesOf(await fish.ask("-inspect-os"))) {
    if (await fish.ask("inspect-get-type", root) !== "linux") continue;
    hasLinux = true;
    await fish.ask("mount", root, "/");
    const { rules, unplaced } = nameRules(await readConfiguration(fish), wanted);
    if (rules.length > 0) await writeRules(fish, rules);
    if (unplaced.length > 0) {
      warnings.push(
        `the guest configures ${unplaced.join(", ")}, but no NIC is known by such a name; check its network`,
      );
    }
    await fish.ask("umount-all");
  }
  return hasLinux
    ? warnings
    : ["its NICs may get new names: no Linux was found on its disks, which may be encrypted"];
}

async function readConfiguration(fish: Guestfish): Promise<string> {
  const found = await Array.fromAsync(CONFIGURATION, (pattern) => fish.ask("glob-expand", pattern));
  const texts: string[] = [];
  for (const path of found.flatMap(linesOf).slice(0, FILES_MAX)) {
    if (await fish.ask("-is-file", path, "followsymlinks:true") !== "true") continue;
    texts.push(path, await fish.ask("pread", path, String(FILE_MAX_BYTES), "0"));
  }
  return texts.join("\n");
}

async function writeRules(fish: Guestfish, rules: readonly string[]): Promise<void> {
  await fish.ask("mkdir-p", RULES_DIRECTORY);
  await fish.ask("write", RULES_FILE, "# Added by virtx vm import-ova --keep-nic-names\n");
  for (const rule of rules) await fish.ask("write-append", RULES_FILE, `${rule}\n`);
  await fish.ask("-copy-attributes", RULES_DIRECTORY, RULES_FILE, "xattributes:true"); // its SELinux label
}

function linesOf(text: string): readonly string[] {
  return text.split("\n").filter(Boolean);
}
