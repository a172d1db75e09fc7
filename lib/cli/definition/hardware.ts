// SPDX-License-Identifier: GPL-2.0-or-later
/** The settings of model/hardware.ts in files, in flags and in words. */
import {
  GIANT_PAGE_MIB,
  type Hardware,
  HARDWARE_FIELDS,
  NEUTRAL_HARDWARE,
  type Smbios,
  SMBIOS_FIELDS,
  VIDEO_MODELS,
} from "../../model/hardware.ts";
import { normaliseHardware } from "../../model/definition/normalise.ts";
import type { Issues } from "../../model/rules.ts";
import { formatSize } from "../output/units.ts";
import { readChoice } from "./choices.ts";
import { Field } from "./field.ts";
import { numeric, SWITCHES } from "./flag_values.ts";
import { shownUserData } from "../../model/definition/user_data.ts";

/** The flag for each setting. */
export const HARDWARE_FLAGS: Readonly<Record<keyof Hardware, string>> = {
  cpu_pin: "cpu-pin",
  cpu_shares: "cpu-shares",
  cpu_quota: "cpu-quota",
  cpu_features: "cpu-features",
  hugepage_size: "hugepage-size",
  machine: "machine",
  boot_order: "boot-order",
  video: "video",
  serial_ports: "serial-ports",
  free_page_reporting: "free-page-reporting",
  hyperv: "hyperv",
  smbios: "smbios",
  mappings: "map",
  cloud_init_secret: "cloud-init-secret",
  user_data: "user-data",
  deletion_protection: "deletion-protection",
  fs_freeze: "fs-freeze",
};

/** The values of those flags, as the user wrote them. */
export type HardwareFlags = { readonly [Name in keyof Hardware]?: readonly string[] };

/** The keys in a file. They have no other spellings. */
export const HARDWARE_KEYS = keysOf(HARDWARE_FIELDS);
const SMBIOS_KEYS = keysOf([...SMBIOS_FIELDS, "oem"]);

function keysOf<Key extends string>(keys: readonly Key[]) {
  return Object.fromEntries(keys.map((key) => [key, []])) as Record<Key, never[]>;
}

/** Reads the settings, and leaves out neutral values. */
export function readHardware(get: (key: keyof Hardware) => Field | undefined): Hardware {
  const texts = (field: Field | undefined) => field?.items()?.map((item) => item.text());
  const smbios = get("smbios")?.table(SMBIOS_KEYS, "a table such as {serial: X1}");
  const pin = get("cpu_pin");
  return hardwareOf(normaliseHardware({
    cpu_pin: typeof pin?.value === "number" ? String(pin.value) : pin?.text(),
    cpu_shares: get("cpu_shares")?.count(),
    cpu_quota: get("cpu_quota")?.count(),
    cpu_features: texts(get("cpu_features")),
    hugepage_size: get("hugepage_size")?.size(0, GIANT_PAGE_MIB),
    machine: get("machine")?.text(),
    boot_order: texts(get("boot_order")),
    video: readChoice(get("video"), VIDEO_MODELS),
    serial_ports: get("serial_ports")?.count(),
    free_page_reporting: get("free_page_reporting")?.flag(),
    hyperv: get("hyperv")?.flag(),
    smbios: smbios && {
      ...Object.fromEntries(SMBIOS_FIELDS.map((name) => [name, smbios.get(name)?.text()])),
      oem: texts(smbios.get("oem")),
    },
    mappings: texts(get("mappings")),
    cloud_init_secret: get("cloud_init_secret")?.text(),
    user_data: get("user_data")?.text(),
    deletion_protection: get("deletion_protection")?.flag(),
    fs_freeze: get("fs_freeze")?.flag(),
  }));
}

/** Each flag replaces its setting in `base`, and `none` removes it. Only --smbios changes single strings. */
export function hardwareFromFlags(issues: Issues, flags: HardwareFlags, base: Hardware): Hardware {
  return readHardware((key) => {
    const texts = flags[key];
    const value = texts === undefined ? base[key] : valueOf(key, texts, base);
    return value === undefined ? undefined : new Field(issues, `--${HARDWARE_FLAGS[key]}`, value);
  });
}

function valueOf(key: keyof Hardware, texts: readonly string[], base: Hardware): unknown {
  const last = texts.at(-1) ?? "";
  if (last === "none" && key !== "video") return undefined;
  if (Array.isArray(NEUTRAL_HARDWARE[key])) return texts.flatMap((text) => text.split(","));
  if (typeof NEUTRAL_HARDWARE[key] === "boolean") return SWITCHES.get(last) ?? last;
  if (key !== "smbios") return typeof NEUTRAL_HARDWARE[key] === "number" ? numeric(last) : last;
  const pairs = texts.map((text) => text.split(/=(.*)/s, 2));
  const oem = pairs.flatMap(([name, text = ""]) => name === "oem" ? [text] : []);
  return {
    ...base.smbios,
    ...Object.fromEntries(pairs.map(([name, text]) => [name, text ?? []])),
    ...oem.length > 0 && { oem: oem.filter((text) => text !== "") },
  };
}

/** Those settings of a definition that are not neutral. */
export function hardwareOf(def: Hardware): Hardware {
  return Object.fromEntries(
    HARDWARE_FIELDS.filter((key) =>
      def[key] !== undefined && JSON.stringify(def[key]) !== JSON.stringify(NEUTRAL_HARDWARE[key])
    )
      .map((key) => [key, def[key]]),
  );
}

/** The same for people, by their headings. */
export function hardwareWords(def: Hardware): Readonly<Record<string, string>> {
  const { cpu_pin, cpu_shares, cpu_quota, cpu_features, hugepage_size, smbios, ...others } = hardwareOf(def);
  const words = {
    "Pinned to CPUs": cpu_pin,
    "CPU shares": cpu_shares,
    "CPU quota": cpu_quota && `${cpu_quota} % of one CPU`,
    "CPU features": cpu_features?.join(" "),
    "Hugepage size": hugepage_size && formatSize(hugepage_size),
    "Machine type": others.machine,
    "Boot order": others.boot_order?.join(", "),
    "Video": others.video === "none" ? "no card" : others.video,
    "Serial ports": others.serial_ports,
    "Free page reporting": others.free_page_reporting === false && "off",
    "Hyper-V": others.hyperv === false && "off",
    "SMBIOS": smbios && smbiosText(smbios),
    "Mappings": others.mappings?.join(", "),
    "cloud-init secret": others.cloud_init_secret,
    "User-data": shownUserData(def),
    "Deletion protection": others.deletion_protection && "on",
    "File system freeze": others.fs_freeze === false && "off",
  };
  return Object.fromEntries(
    Object.entries(words).flatMap(([key, text]) => text ? [[key, String(text)]] : []),
  );
}

function smbiosText(smbios: Smbios): string {
  return ([...SMBIOS_FIELDS, "oem"] as const)
    .flatMap((name) => [smbios[name] ?? []].flat().map((text) => `${name} ${JSON.stringify(text)}`)).join(
      ", ",
    );
}
