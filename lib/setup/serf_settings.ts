// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { errorMessage } from "../model/error.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { KEYRING_FILE } from "../serf/keyring.ts";
import { bracketed, unbracketed } from "../std/address.ts";
import { parseIfJson } from "../std/json.ts";
import type { Problem } from "./problems.ts";
import { STATE_DIRECTORY } from "../model/paths.ts";

/** The agent of Debian's package reads all JSON files in this directory. */
const DIRECTORY = "/etc/serf";
const OWN_NAME = "virtxd.json";

/** The files of Serf that virtxd writes. */
export const SERF_FILES = {
  settings: `${DIRECTORY}/${OWN_NAME}`,
  /** The keys that encrypt gossip. The agent replaces the file when they change. */
  keyring: `${STATE_DIRECTORY}/${KEYRING_FILE}`,
  /** The key of the agent's RPC. */
  rpcKey: `${STATE_DIRECTORY}/serf/rpc.key`,
  snapshot: `${STATE_DIRECTORY}/serf/snapshot`,
} as const;

/**
 * The settings of this host's Serf agent.
 * @param join addresses of members. Later, the agent finds the others by its snapshot.
 */
export function serfSettings(address: string, join: readonly string[], rpcKey: string): string {
  const settings = {
    bind: bracketed(address),
    retry_join: join.map(bracketed),
    retry_interval: "5s",
    keyring_file: SERF_FILES.keyring,
    rpc_auth: rpcKey,
    snapshot_path: SERF_FILES.snapshot,
    // A stopped agent leaves the cluster. Without this it would be alone after a restart.
    rejoin_after_leave: true,
  };
  return JSON.stringify(settings, undefined, 2) + "\n";
}

const OptionalText = z.string().optional().catch(undefined);
/** A file of the agent's settings. What has another type counts as missing. */
const Settings = z.looseObject({ node_name: OptionalText, bind: OptionalText }).catch({});

/** The addresses of members in this host's present settings. */
export async function joinAddresses(): Promise<readonly string[]> {
  const join = Settings.parse(parseIfJson(await readIfAny(SERF_FILES.settings) ?? "")).retry_join;
  return Array.isArray(join) ? join.map((address) => unbracketed(String(address))) : [];
}

/** Settings that only {@link serfSettings} may have. Serf refuses some of them twice, and mixes up others. */
const ONLY_OURS = ["encrypt_key", "keyring_file", "rpc_auth", "snapshot_path"];

/** What an administrator's own files say. */
export interface ForeignSerfSettings {
  /** The name of this host in the cluster, if it is not the host's own. */
  readonly nodeName: string | undefined;
  /** Where they contradict ours. */
  readonly problems: readonly Problem[];
}

/** Reads the administrator's own settings of Serf. @param address undefined if it is not known */
export async function foreignSerfSettings(
  address: string | undefined,
  directory: string = DIRECTORY,
): Promise<ForeignSerfSettings> {
  const problems: Problem[] = [];
  let nodeName: string | undefined;
  for (const path of await jsonFiles(directory)) {
    let settings;
    try {
      settings = Settings.parse(JSON.parse(await Deno.readTextFile(path)));
    } catch (error) {
      problems.push({
        what: `Serf cannot read ${path}: ${errorMessage(error)}`,
        todo: "correct or remove it",
      });
      continue;
    }
    for (const name of ONLY_OURS.filter((name) => settings[name] !== undefined)) {
      problems.push({ what: `${path} sets "${name}", which virtxd has to set`, todo: "remove that line" });
    }
    nodeName = settings.node_name ?? nodeName;
    const { bind } = settings;
    if (bind !== undefined && address !== undefined && hostOf(bind) !== address) {
      problems.push({
        what: `${path} sets "bind" to ${bind}, but this host needs the address ${address}`,
        todo: `remove that line, or repeat this with --address ${hostOf(bind)}`,
      });
    }
  }
  return { nodeName, problems };
}

/** All but our own, in the order in which the agent reads them. */
async function jsonFiles(directory: string): Promise<readonly string[]> {
  const names = await unlessMissing(Array.fromAsync(Deno.readDir(directory), ({ name }) => name)) ?? [];
  return names.filter((name) => name.endsWith(".json") && name !== OWN_NAME).sort()
    .map((name) => `${directory}/${name}`);
}

/** The address in a value of `bind`, which can have a port. */
function hostOf(bind: string): string {
  return bind.replace(/^\[(.*)\](:\d+)?$/, "$1").replace(/^([^:]*):\d+$/, "$1");
}
