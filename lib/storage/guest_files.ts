// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { basename, dirname } from "node:path/posix";
import type { BackupFiles, GuestFile } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";
import { joined, msg, safe } from "../model/message.ts";
import { Guestfish, toBytes } from "./guestfish.ts";

/** By the S_IFMT bits of a mode. */
const TYPES: Readonly<Record<number, GuestFile["type"]>> = { 4: "directory", 8: "file", 10: "link" };
const ENTRIES_MAX = 50_000, BATCH_BYTES = 1_000;

/** A qcow2 file whose backing chain was checked, or the socket of an NBD server. */
export type GuestDrive = { readonly file: string } | { readonly socket: string };

/** The files on a guest's disks. Only the kernel of libguestfs's appliance mounts them, never the host's. */
export class GuestFiles implements AsyncDisposable {
  readonly #fish = new Guestfish();
  #filesystems: BackupFiles["filesystems"] = [];

  get ended(): Promise<unknown> {
    return this.#fish.ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#fish[Symbol.asyncDispose]();
  }

  /** Mounts one file system, or by default those of the guest's operating system as it would. */
  async mount(drives: readonly GuestDrive[], filesystem?: string): Promise<void> {
    const fish = this.#fish;
    for (const drive of drives) {
      const source = "file" in drive
        ? [toBytes(drive.file), "format:qcow2"]
        : ["", "format:raw", "protocol:nbd", `server:unix:${drive.socket}`];
      await fish.ask("add-drive", ...source, "readonly:true");
    }
    await fish.launch();
    const all = this.#filesystems = pairsIn(await fish.ask("list-filesystems"))
      .map(([device, type]) => ({ device, type })).filter(({ type }) => !["swap", "unknown"].includes(type));
    const root = filesystem || all.length < 2 ? "" : await fish.ask("-inspect-os");
    const device = filesystem ?? (all.length === 1 ? all[0]?.device : root);
    if (!device || !all.some((one) => one.device === device)) {
      const found = joined(all.map(({ device, type }) => msg`${safe(device)} (${safe(type)})`), ", ");
      throw new VirtxError(
        "invalid",
        all.length > 0
          ? msg`choose a file system (--filesystem): ${found}`
          : msg`it has no readable file system`,
      );
    }
    await fish.ask("mount-ro", device, "/");
    const others = root ? pairsIn(await fish.ask("inspect-get-mountpoints", root)) : [];
    for (const [at, device] of others.sort(([a], [b]) => a.length - b.length)) {
      if (at !== "/") await fish.ask("-mount-ro", device, at); // its disk may not be in the backup
    }
  }

  /** The entries of a directory, or one file. */
  async list(wanted: string): Promise<BackupFiles> {
    const { path, isDirectory } = await this.#find(wanted), items: GuestFile[] = [];
    const names = isDirectory
      ? (await this.#fish.ask("ls0", path, "-")).split("\0").slice(0, -1).sort()
      : [basename(path)];
    if (names.length > ENTRIES_MAX) {
      throw new VirtxError("conflict", msg`it has more than ${ENTRIES_MAX} entries; name one, or fetch all`);
    }
    let bytes = 0;
    for (
      const batch of Map.groupBy(names, (name) => Math.floor((bytes += name.length + 3) / BATCH_BYTES))
        .values()
    ) {
      // In a list, a backslash only escapes a quote. So trailing ones go outside the quotes.
      const list = batch.map((name) => `'${name.replaceAll("'", "\\'").replace(/\\*$/, "'$&")}`).join(" ");
      const stats = (await this.#fish.ask("lstatnslist", isDirectory ? path : dirname(path), list)).split(
        "}",
      );
      for (const [at, name] of batch.entries()) {
        const stat = Object.fromEntries(pairsIn(stats[at] ?? "")), mode = Number(stat.st_mode);
        items.push({
          name: Buffer.from(name, "latin1").toString(),
          type: TYPES[mode >> 12] ?? "other",
          bytes: Number(stat.st_size),
          modified: Math.max(0, Math.min(1_000 * Number(stat.st_mtime_sec), Date.UTC(9999, 0))),
        });
      }
    }
    return { items, filesystems: this.#filesystems };
  }

  /** Streams a file, or a directory as a tar archive. The stream's end closes the session. */
  async fetch(wanted: string): Promise<ReadableStream<Uint8Array>> {
    const { path, isDirectory } = await this.#find(wanted), fish = this.#fish;
    await (isDirectory
      ? fish.finish("tar-out", path, "-", "numericowner:true", "xattrs:true")
      : fish.finish("download", path, "-"));
    return new ReadableStream<Uint8Array>({
      async pull(controller) {
        let piece: Uint8Array | undefined;
        try {
          piece = await fish.read();
        } finally {
          if (piece === undefined) await fish[Symbol.asyncDispose]();
        }
        if (piece) controller.enqueue(piece);
        else controller.close();
      },
      cancel: () => fish[Symbol.asyncDispose](),
    });
  }

  async #find(wanted: string): Promise<{ readonly path: string; readonly isDirectory: boolean }> {
    const fish = this.#fish, path = await fish.ask("-realpath", toBytes(wanted));
    if (path === "") throw new VirtxError("not_found", msg`it has no file ${JSON.stringify(wanted)}`);
    const isDirectory = await fish.ask("is-dir", path) === "true";
    if (isDirectory || await fish.ask("is-file", path) === "true") return { path, isDirectory };
    throw new VirtxError("invalid", msg`${JSON.stringify(wanted)} is neither a regular file nor a directory`);
  }
}

/** Parses lines of `key: value`. */
function pairsIn(text: string): [string, string][] {
  return Array.from(text.matchAll(/^ *(.+): (.*)$/gm), ([, key = "", value = ""]) => [key, value]);
}
