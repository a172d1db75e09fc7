// SPDX-License-Identifier: GPL-2.0-or-later
import { parse, TomlError, type TomlValue } from "smol-toml";
import { DEFAULT_CONFIG_PATH, SETTINGS } from "../daemon/settings.ts";
import { listenAddress } from "../daemon/value_types.ts";
import { formatAddress } from "../std/address.ts";
import type { Problem } from "./problems.ts";
import { SERF_FILES } from "./serf_settings.ts";
import type { SetupOptions } from "./setup_arguments.ts";

/** The port of the API. */
const API_PORT = 8080;
/** Addresses that include all others. */
const ANY = ["0.0.0.0", "::"];

/** The first line of a file that virtxd has made. */
const HEADING = "# virtxd --help describes all settings.";

/** The configuration of virtxd as it is, and as it has to be in a secure cluster. */
export interface SettingsPlan {
  /** The new content of the file. */
  readonly text: string;
  readonly problems: readonly Problem[];
  /** The hypervisor of this host. */
  readonly libvirtUri: string;
}

/**
 * Compares virtxd's configuration file with what a secure cluster needs.
 * @param existing its text, or undefined if there is none
 * @param address of this host, or undefined if it is not known
 * @param may whether lines may be added to it, and whether `insecure` may be removed
 */
export function planSettings(
  existing: string | undefined,
  address: string | undefined,
  may: Pick<SetupOptions, "force" | "replaceInsecure">,
): SettingsPlan {
  const path = DEFAULT_CONFIG_PATH;
  const problems: Problem[] = [];
  if (may.replaceInsecure) existing = existing?.replace(/^insecure *=.*\n/m, "");
  const table = readTable(existing ?? "", problems);
  const wanted: Record<string, string> = {
    "listen": `["${formatAddress({ hostname: address ?? "", port: API_PORT })}"]`,
    "serf-key-file": `"${SERF_FILES.rpcKey}"`,
  };
  const { listen } = table;
  const refuse = (line: string, why: string) =>
    problems.push({ what: `${path} has ${line}, ${why}`, todo: "remove that line" });
  if (table.insecure === true) refuse("insecure = true", "which would leave this host open to everybody");
  if (table["serf-rpc"] === "none") refuse('serf-rpc = "none"', "which keeps this host out of any cluster");
  if ("serf-key-file" in table && table["serf-key-file"] !== SERF_FILES.rpcKey) {
    refuse("another serf-key-file", `but the agent's key will be in ${SERF_FILES.rpcKey}`);
  }
  if (listen !== undefined && address !== undefined && portAt(listen, address) === undefined) {
    refuse("listen without this host's address", `${address}, where the other hosts reach it`);
  }
  const missing = Object.entries(wanted).filter(([key]) => !(key in table)).map(([key, value]) =>
    `${key} = ${value}`
  );
  if (existing !== undefined && missing.length > 0 && !may.force) {
    problems.push({
      what: `${path} lacks ${missing.join(" and ")}`,
      todo: "add that at its beginning; virtxd init and virtxd join do it with --force",
    });
  }
  const head = existing === undefined ? [HEADING] : [];
  const added = [...head, ...missing].map((line) => `${line}\n`).join("");
  return {
    text: added + (existing ?? ""),
    problems,
    libvirtUri: libvirtUriOf(table),
  };
}

/** What the configuration means for a single host. */
interface SingleHostSettings extends Omit<SettingsPlan, "text"> {
  /** The port of the API. */
  readonly port: number;
  readonly hostPort: number;
  /** What the unit has to pass as --listen, because the file has no such setting. */
  readonly listen: string | undefined;
}

/**
 * Reads the configuration file of a host that is to be alone. One that may be in a cluster is not taken out.
 * @param address where it is to serve HTTPS, if it is
 */
export function singleHostSettings(text: string, address?: string): SingleHostSettings {
  const problems: Problem[] = [];
  const table = readTable(text, problems);
  const key = ["serf-rpc", "serf-key-file", "insecure"].find((key) => table[key]);
  if (key !== undefined && table["serf-rpc"] !== "none") {
    problems.push({
      what: `${DEFAULT_CONFIG_PATH} has ${key}, as on a cluster member`,
      todo: 'for a standalone host, set serf-rpc = "none" there',
    });
  }
  const refuse = (what: string) =>
    problems.push({ what: `${DEFAULT_CONFIG_PATH} has ${what}`, todo: "remove that line" });
  const port = address === undefined || table.listen === undefined ? API_PORT : portAt(table.listen, address);
  if (port === undefined) refuse(`listen without this host's address, ${address}`);
  if (address !== undefined && table.insecure === true) refuse("insecure = true, which turns HTTPS off");
  return {
    problems,
    libvirtUri: libvirtUriOf(table),
    port: port ?? API_PORT,
    hostPort: typeof table["host-port"] === "number" ? table["host-port"] : SETTINGS.hostPort.default,
    listen: address && table.listen === undefined
      ? formatAddress({ hostname: address, port: API_PORT })
      : undefined,
  };
}

function libvirtUriOf({ "libvirt-uri": uri }: Readonly<Record<string, TomlValue>>): string {
  return typeof uri === "string" ? uri : SETTINGS.libvirtUri.default;
}

/** Removes what only members of a cluster need. Returns an empty text if nothing is left. */
export function withoutOurLines(text: string): string {
  const lines = text.split("\n").filter((line) => !/^(listen|serf-key-file)\s*=/.test(line));
  return lines.every((line) => line === "" || line === HEADING) ? "" : lines.join("\n");
}

function readTable(toml: string, problems: Problem[]): Readonly<Record<string, TomlValue>> {
  try {
    return parse(toml);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const where = `${DEFAULT_CONFIG_PATH}:${error.line}:${error.column}`;
    problems.push({ what: `${where} cannot be read`, todo: "run virtxd --check-config for details" });
    return {};
  }
}

/** The port on which the setting `listen` serves an address, if it does. */
function portAt(listen: TomlValue, address: string): number | undefined {
  const texts = Array.isArray(listen) ? listen : [listen];
  return texts.flatMap((text) => listenAddress.read(text) ?? [])
    .find(({ hostname }) => [address, ...ANY].includes(hostname))?.port;
}
