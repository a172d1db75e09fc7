// SPDX-License-Identifier: GPL-2.0-or-later
import { addressesOf } from "../../client/guest.ts";
import { hostNames } from "../../client/hosts.ts";
import { hostStateWord, runstateWord } from "../../client/words.ts";
import { LIST, looseFields } from "../../std/fields.ts";
import { cachePath } from "../config/paths.ts";
import { openCluster } from "../config/servers.ts";
import type { Kind } from "../core/command.ts";
import { trashKindWords } from "../../model/storage/trash.ts";
import { instant } from "../output/human.ts";
import type { Candidate } from "./candidates.ts";

/** How long names are cached. Pressing the key again does not ask the cluster again. */
const FRESH_MS = 5_000;
/** The most names that are completed. */
const NAMES_MAX = 20_000;

export interface NameOptions {
  /** The values of --server and --profile, if the user has typed them. */
  readonly servers: string | undefined;
  readonly profile: string | undefined;
  readonly env: (name: string) => string | undefined;
  readonly version: string;
  readonly now: number;
  /** Time limit for the cluster's answer. */
  readonly timeoutMs: number;
}

/** The cached names of one kind. */
interface Cached {
  /** UTC milliseconds. */
  readonly at: number;
  /** Identifies the servers that were asked. */
  readonly of: string;
  readonly names: readonly Candidate[];
}

/**
 * The names of one kind in the cluster, from the cache if it is fresh. None if the cluster does not answer.
 */
export async function namesOf(kind: Kind, o: NameOptions): Promise<readonly Candidate[]> {
  if (kind === "file" || kind === "word") return [];
  const directory = cachePath(o.env);
  if (directory === undefined) return await ask(kind, o);
  const path = `${directory}/names-${kind}.json`;
  const of = JSON.stringify([o.servers, o.profile, o.env("VIRTX_API_SERVER"), o.env("VIRTX_PROFILE")]);
  const cached = await readCache(path);
  const age = o.now - (cached?.at ?? 0);
  if (cached?.of === of && age >= 0 && age < FRESH_MS) return cached.names;
  const names = await ask(kind, o);
  // Empty answers are cached, too, so that a cluster that is away is not asked at each key.
  await writeCache(directory, path, { at: o.now, of, names });
  return names;
}

async function ask(kind: Kind, o: NameOptions): Promise<readonly Candidate[]> {
  try {
    const cluster = await openCluster({
      ...o,
      signal: AbortSignal.timeout(o.timeoutMs),
      onWarning: () => {},
    });
    using _ = cluster.server;
    if (kind === "host") {
      return (await cluster.hosts()).slice(0, NAMES_MAX)
        .map(({ name, cstate }) => ({ word: name, about: hostStateWord(cstate) }));
    }
    if (kind === "operation") {
      return (await cluster.operations()).items.map(({ id, op, state }) => ({
        word: id,
        about: `${op}, ${state}`,
      }));
    }
    if (kind === "token") {
      return (await cluster.call("GET /tokens")).items.map(({ name, role }) => ({ word: name, about: role }));
    }
    if (kind === "image") {
      return (await cluster.call("GET /images")).items.map(({ name, origin }) => ({
        word: name,
        about: origin,
      }));
    }
    if (kind === "preset") {
      return (await cluster.call("GET /defaults")).presets.map(({ name }) => ({ word: name, about: "" }));
    }
    if (kind === "address") {
      const vms = await cluster.vms();
      const addresses = await addressesOf(cluster, vms, () => {});
      // A guest decides what it tells, and the shell gets it.
      return vms.flatMap(({ uuid, name }) =>
        addresses.get(uuid)?.map((word) => ({ word, about: name })) ?? []
      )
        .filter(({ word }) => /^[0-9a-f.:]+$/.test(word)).slice(0, NAMES_MAX);
    }
    if (kind === "trash") {
      return (await cluster.call("GET /trash")).items.map((entry) => ({
        word: entry.id,
        about: `${entry.name}, ${trashKindWords(entry)}, ${instant(entry.deleted)}`,
      }));
    }
    if (kind === "storage") {
      return (await cluster.storage()).items.map(({ name, kind, source }) => ({
        word: name,
        about: `${kind}, ${source}`,
      }));
    }
    const [vms, hosts] = await Promise.all([cluster.vms(), cluster.hosts()]);
    const hostName = hostNames(hosts);
    return vms.slice(0, NAMES_MAX)
      .map(({ name, runstate, host }) => ({
        word: name,
        about: `${runstateWord(runstate)} on ${hostName(host)}`,
        path: `${hostName(host)}/${name}`,
      }));
  } catch {
    return []; // completion must not print errors
  }
}

async function readCache(path: string): Promise<Cached | undefined> {
  try {
    const cached: unknown = JSON.parse(await Deno.readTextFile(path));
    return isCached(cached) ? cached : undefined;
  } catch {
    return undefined;
  }
}

function isCached(value: unknown): value is Cached {
  const cached = looseFields(value);
  return cached.number("at") !== undefined && cached.get("names", LIST) !== undefined &&
    cached.list("names").every((name) => name.text("word") !== undefined);
}

async function writeCache(directory: string, path: string, cached: Cached): Promise<void> {
  try {
    const { UserFiles } = await import("../../posix/user_files.ts");
    using files = UserFiles.open();
    files.makeDirectory(directory);
    files.replace(path, JSON.stringify(cached));
  } catch {
    // Without a cache the cluster is asked at each key.
  }
}
