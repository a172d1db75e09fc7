// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { DISK_MAX_MIB } from "../../model/limits.ts";
import { msg } from "../../model/message.ts";
import { FilePrograms, theOther } from "../../posix/file_programs.ts";
import { unlessMissing } from "../../posix/unless_missing.ts";
import { awaitedLater } from "../../std/background.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { Content } from "../content.ts";
import { addBlocks, type Range } from "../../model/storage/disk_ranges.ts";
import { NbdClient } from "./client.ts";

const QEMU_NBD = "/usr/bin/qemu-nbd";
const LIMITS = { memoryBytes: 2 * 2 ** 30, cpuSeconds: 30 * 86_400, fileBytes: 2 * DISK_MAX_MIB * 2 ** 20 };
/** Otherwise glibc maps and unmaps the buffer of each request, see mallopt(3). */
const KEEPS_BUFFERS = { MALLOC_MMAP_THRESHOLD_: `${8 << 20}`, MALLOC_TRIM_THRESHOLD_: `${16 << 20}` };
const CONNECT_POLL_MS = 4;
const START_MS = 60_000;
const END_MS = 30_000;
const SHARED_CLIENTS_MAX = 4;

const ALLOCATION = "base:allocation";
const READS_AS_ZERO = 2;

/** A disk as a guest would see it. */
export interface OpenImage extends AsyncDisposable, Pick<NbdClient, "bytes" | "read" | "write" | "flush"> {
  /** Where other programs can connect, if it is shared. */
  readonly socket: string;
  /** The whole blocks of a range that may have data. */
  data(range: Range, blockBytes?: number): Promise<Range[]>;
}

export interface ImageUse {
  /** `peek` takes no locks, so a guest may have the files open. */
  readonly access: "peek" | "read" | "write";
  /** Compresses what is written. That must be whole clusters of a qcow2 image, which hold no data yet. */
  readonly compresses?: boolean;
  /** Lets other programs connect too. The process then ends with the last connection. */
  readonly isShared?: boolean;
}

/** Opens images through qemu-nbd. Each process ends with its only connection, and so with virtxd. */
export class Images {
  readonly #programs = new FilePrograms();
  readonly #directory: string;
  #isPrepared: Promise<void> | undefined;

  /** @param directory for the sockets */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Opens exactly the files of the content, whatever their headers name. @throws VirtxError storage */
  async open(content: Content, { access, compresses, isShared }: ImageUse): Promise<OpenImage> {
    await (this.#isPrepared ??= this.#prepare());
    const id = crypto.randomUUID().slice(0, 13);
    const socket = `${this.#directory}/${id}`;
    const chain = [content, ...content.bases ?? []];
    const locking = access === "peek" ? "off" : "auto";
    const node = chain.reduceRight<object | null>((below, { format, remote }, at) => ({
      driver: format,
      backing: format === "qcow2" ? below : undefined,
      file: remote ?? { driver: "file", filename: theOther(at), locking },
    }), null);
    const ended = awaitedLater(this.#programs.run(content.file, id, {
      program: QEMU_NBD,
      args: [
        `--socket=${socket}`,
        ...access === "write" ? [] : ["--read-only"],
        ...isShared ? [`--shared=${SHARED_CLIENTS_MAX}`] : [],
        // Zeros have to free their clusters, so that these can be written again.
        ...compresses ? ["--discard=unmap"] : [],
        `json:${
          JSON.stringify(compresses ? { driver: "compress", file: { ...node, discard: "unmap" } } : node)
        }`,
      ],
      others: chain.map(({ file }) => file),
      limits: LIMITS,
      env: KEEPS_BUFFERS,
    }));
    let client: NbdClient | undefined;
    const close = async (timeoutMs: number): Promise<void> => {
      client?.[Symbol.dispose]();
      if (!await settlesWithin(timeoutMs, ended)) this.#programs.stop(id);
      await unlessMissing(Deno.remove(socket));
    };
    try {
      client = new NbdClient(await connect(socket, ended));
      await client.negotiate([ALLOCATION]);
    } catch (cause) {
      await close(1_000);
      const said = await settlesWithin(1_000, ended) ? (await ended).stderr.trim().split("\n")[0] : "";
      throw new VirtxError("storage", said || msg`qemu-nbd does not start`, { cause });
    }
    return imageOf(client, socket, () => close(END_MS));
  }

  /** A process whose virtxd was killed before it connected still waits, and holds its locks. */
  async #prepare(): Promise<void> {
    await Deno.mkdir(this.#directory, { recursive: true, mode: 0o700 });
    for await (const { name } of Deno.readDir(this.#directory)) {
      const path = `${this.#directory}/${name}`;
      const connection = await Deno.connect({ transport: "unix", path }).catch(() => undefined);
      using client = connection && new NbdClient(connection);
      await client?.negotiate([]).catch(() => {}); // it ends either way
      await unlessMissing(Deno.remove(path));
    }
  }
}

async function connect(path: string, ended: Promise<unknown>): Promise<Deno.Conn> {
  for (const end = performance.now() + START_MS;;) {
    try {
      return await Deno.connect({ transport: "unix", path });
    } catch (error) {
      if (await settlesWithin(CONNECT_POLL_MS, ended) || performance.now() > end) throw error;
    }
  }
}

function imageOf(client: NbdClient, socket: string, close: () => Promise<void>): OpenImage {
  const { bytes } = client;
  return {
    bytes,
    socket,
    read: (into, offset) => client.read(into, offset),
    write: (range, data) => client.write(range, data),
    flush: () => client.flush(),
    async data(range, blockBytes) {
      const blocks: Range[] = [];
      for await (const part of client.marked(ALLOCATION, range, (flags) => !(flags & READS_AS_ZERO))) {
        addBlocks(blocks, part, bytes, blockBytes);
      }
      return blocks;
    },
    [Symbol.asyncDispose]: close,
  };
}
