// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads a catalogue of images in simplestreams form, as Ubuntu and Incus publish them. It is not trusted. */
import { catalogueProblem } from "../model/definition/defaults.ts";
import { VirtxError } from "../model/error.ts";
import { parseChecksum } from "../model/storage/image.ts";
import { callOutside } from "../posix/outside_call.ts";
import { outsideClient } from "../posix/outside_client.ts";
import { reasonOf } from "../posix/reason.ts";
import { byName } from "../std/by_name.ts";

/** The newest version of a product that is a disk for a VM. */
export interface OfferedImage {
  /** Unique in the catalogue: debian:trixie:amd64:cloud. */
  readonly name: string;
  readonly aliases: readonly string[];
  readonly version: string;
  readonly bytes: number;
  readonly url: string;
  readonly sha256: string;
}

/** The types of items that are whole disks, the most usual one first. */
const DISK_TYPES = ["disk1.img", "disk-kvm.img", "uefi1.img"];
/** Ubuntu's list of all its releases has some 20 MiB. */
const FILE_MAX_BYTES = 128 << 20;
const LISTS_MAX = 16;
const REDIRECTS_MAX = 5;
const SILENCE_MS = 120_000;

/**
 * The images for an architecture, by name.
 * @param arch as Debian calls it: amd64
 * @throws VirtxError unreachable, invalid
 */
export async function offeredImages(catalogue: string, arch: string): Promise<readonly OfferedImage[]> {
  const root = catalogue.replace(/\/*$/, "/");
  try {
    using client = await outsideClient(root);
    const { index } = Object(await fetchJson(client, `${root}streams/v1/index.json`));
    const lists = entriesOf(index).filter(([, { datatype }]) => datatype === "image-downloads")
      .flatMap(([, { path }]) => below(root, path) ?? []).slice(0, LISTS_MAX);
    const images: OfferedImage[] = [];
    for (const list of lists) {
      for (const [name, product] of entriesOf(Object(await fetchJson(client, list)).products)) {
        if (product.arch === arch) images.push(...newestDisk(root, name, product));
      }
    }
    return images.sort(byName);
  } catch (error) {
    const known = error instanceof VirtxError && error.kind !== "timeout"
      ? error
      : new VirtxError("unreachable", reasonOf(error));
    throw VirtxError.wrap(known, `Cannot read the catalogue ${catalogue}`);
  }
}

type Table = Readonly<Record<string, unknown>>;

function entriesOf(table: unknown): (readonly [string, Table])[] {
  return Object.entries(typeof table === "object" ? table ?? {} : {}).map((
    [key, value],
  ) => [key, Object(value)]);
}

/** Versions are dates, so their order is that of the alphabet. An item without a checksum does not count. */
function newestDisk(root: string, name: string, { aliases, versions }: Table): readonly OfferedImage[] {
  return entriesOf(versions).sort(([a], [b]) => a < b ? 1 : -1).flatMap(([version, { items }]) =>
    DISK_TYPES.flatMap((type) => entriesOf(items).filter(([, { ftype }]) => ftype === type))
      .flatMap(([, { path, sha256, size }]) => {
        const url = below(root, path);
        if (url === undefined || typeof sha256 !== "string" || !parseChecksum(sha256)) return [];
        const others = typeof aliases === "string" ? aliases.split(",").filter(Boolean) : [];
        return [{ name, aliases: others, version, bytes: typeof size === "number" ? size : 0, url, sha256 }];
      })
  ).slice(0, 1);
}

/** The URL for a path in the catalogue. It must not send a host to another server. */
function below(root: string, path: unknown): string | undefined {
  const url = typeof path === "string" ? URL.parse(path, root)?.href : undefined;
  return url?.startsWith(new URL(root).href) ? url : undefined;
}

/** Follows redirects itself, because none of them may lead over a connection without TLS. */
async function fetchJson(client: Deno.HttpClient, first: string): Promise<unknown> {
  const refuse = (why: string): never => {
    throw new VirtxError("invalid", why);
  };
  for (let url = first, count = 0; count <= REDIRECTS_MAX; count++) {
    const problem = catalogueProblem(url);
    if (problem !== undefined) refuse(`${url} ${problem}`);
    const response = await callOutside({
      send: (signal) => fetch(url, { client, signal, redirect: "manual" }),
      isIdempotent: true,
      silenceMs: SILENCE_MS,
      maxBytes: FILE_MAX_BYTES,
    });
    if (response.ok) {
      const bytes = response.bytes ?? refuse(`${url} is too large`);
      try {
        return JSON.parse(new TextDecoder().decode(bytes));
      } catch {
        refuse(`${url} is not JSON`);
      }
    }
    const next = response.headers.get("location");
    if (next === null) throw new VirtxError("unreachable", `${url} answers ${response.status}`);
    url = new URL(next, url).href;
  }
  return refuse(`${first} redirects too often`);
}
