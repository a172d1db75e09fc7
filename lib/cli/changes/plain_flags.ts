// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads the flags of a definition without the cluster or a file, so the web UI can do it too. */
import { unlessEmpty } from "../../model/definition/cloud_init.ts";
import { START_FIELDS } from "../../model/definition/start_order.ts";
import { VirtxError } from "../../model/error.ts";
import { LEASE_FIELD } from "../../model/lease.ts";
import { BACKUP_FIELDS } from "../../model/storage/backup.ts";
import type { CloudInit } from "../../model/vm.ts";
import { given } from "../../std/given.ts";
import type { Input } from "../core/input.ts";
import { durationOf } from "../output/units.ts";
import type { DefinitionFlags } from "../definition/flags.ts";
import { HARDWARE_FLAGS, type HardwareFlags } from "../definition/hardware.ts";
import { macOf } from "../definition/nets.ts";

/** The values of a flag, which `none` empties. Undefined if it was not given. */
export function listFlag(input: Input, flag: string): readonly string[] | undefined {
  return input.flag(flag) ? input.strings(flag).filter((one) => one !== "none") : undefined;
}

/** Each flag replaces its field. `none` removes it. @param keys those in the files of --ssh-key */
export function plainCloudInit(input: Input, keys: readonly string[] | undefined): CloudInit | undefined {
  const words = (flag: string) => listFlag(input, flag)?.flatMap((one) => one.trim().split(/\s*,\s*|\s+/));
  const users = listFlag(input, "user");
  const addresses = words("address");
  const gateways = words("gateway");
  if (gateways && gateways.length > 2) {
    throw new VirtxError("invalid", "--gateway can be given once for IPv4 and once for IPv6");
  }
  return unlessEmpty(given({
    user: users && (users.at(-1) ?? ""),
    ssh_keys: keys,
    packages: words("package"),
    address: addresses && (addresses[0] ?? ""),
    extra_addresses: addresses?.slice(1),
    gateway: gateways && (gateways[0] ?? ""),
    extra_gateway: gateways && (gateways[1] ?? ""),
    dns: words("dns"),
  }));
}

/** The custom fields that the flags for starts and backups stand for. */
function startFields(input: Input): readonly string[] {
  const delayMs = durationOf(input.string("start-delay"), "--start-delay");
  const fields = given({
    [LEASE_FIELD]: input.string("lease"),
    [START_FIELDS.autostart]: input.string("autostart"),
    [BACKUP_FIELDS.every]: input.string("backup-every"),
    [BACKUP_FIELDS.keep]: input.string("backup-keep"),
    [BACKUP_FIELDS.verify]: input.string("backup-verify"),
    [BACKUP_FIELDS.test]: input.string("backup-test"),
    [BACKUP_FIELDS.pool]: input.string("backup-pool"),
    [START_FIELDS.order]: input.string("start-order"),
    [START_FIELDS.delay]: delayMs && Math.ceil(delayMs / 1_000),
  });
  return Object.entries(fields).map(([name, value]) => `${name}=${value}`);
}

/** The value of --NAME and --no-NAME. */
function pairedSwitch(input: Input, flag: string): boolean | undefined {
  return input.flag(`no-${flag}`) ? false : input.flag(flag) || undefined;
}

function hardwareFlags(input: Input): HardwareFlags | undefined {
  const named = Object.entries(HARDWARE_FLAGS).filter(([, flag]) => input.flag(flag));
  return named.length > 0
    ? Object.fromEntries(named.map(([key, flag]) => [key, input.strings(flag)]))
    : undefined;
}

/** The flags that need neither the cluster nor a file. */
export function plainFlags(input: Input): DefinitionFlags {
  const fields = startFields(input), names = fields.map((text) => text.replace(/=.*/s, ""));
  return {
    name: input.string("name"),
    cpus: input.string("cpus"),
    cpuModel: input.string("cpu-model"),
    maxCpus: input.string("max-cpus"),
    memory: input.string("memory"),
    maxMemory: input.string("max-memory"),
    cdrom: input.strings("cdrom"),
    os: input.string("os"),
    description: input.string("description"),
    hugepages: pairedSwitch(input, "hugepages"),
    numaPlacement: pairedSwitch(input, "numa-placement"),
    firmware: input.string("firmware"),
    disk: input.strings("disk"),
    net: input.strings("net"),
    vlan: input.string("vlan"),
    genid: input.string("genid"),
    onIoError: input.string("on-io-error"),
    watchdog: input.string("watchdog"),
    tpm: pairedSwitch(input, "tpm"),
    secureBoot: pairedSwitch(input, "secure-boot"),
    networkBoot: input.string("network-boot"),
    hardware: hardwareFlags(input),
    ...given({ password: input.string("password-file") }),
    image: input.string("image"),
    custom: [...input.strings("custom"), ...fields],
    customFlags: names.length > 0
      ? new Map(names.map((name) => [name, name.replace("virtx.", "--")]))
      : undefined,
    removeDisk: input.strings("remove-disk"),
    removeNet: input.strings("remove-net").map(macOf),
    removeCustom: input.strings("remove-custom"),
  };
}
