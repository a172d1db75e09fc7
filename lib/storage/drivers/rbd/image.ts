// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../../../model/api.gen.ts";
import type { Connection } from "./connection.ts";
import { CephError, Errno, ignoring, pointerAt, textAt, textsIn, withRoom, word } from "./librbd.ts";

const NOTE = "virtxd.", LOCK = "rbd_lock";
const FEATURE_FAST_DIFF = 16n;
/** RBD_FLAG_OBJECT_MAP_INVALID and RBD_FLAG_FAST_DIFF_INVALID. */
const FLAGS_INVALID = 3n;

/** An open RBD image. */
export class RbdImage implements AsyncDisposable {
  private constructor(
    readonly connection: Connection,
    readonly handle: Deno.PointerValue,
    readonly id: string,
    readonly bytes: number,
  ) {}

  /** Read-only by default, which does not make this host a watcher. */
  static async open(
    connection: Connection,
    name: string,
    by: "rbd_open_read_only" | "rbd_open" | "rbd_open_by_id" = "rbd_open_read_only",
    snapshot: string | null = null,
  ): Promise<RbdImage> {
    const { call, io } = connection, out = word(), id = new Uint8Array(128);
    await call(by, io, name, out, snapshot);
    const handle = pointerAt(out);
    try {
      await call("rbd_get_id", handle, id, id.length);
      await call("rbd_get_size", handle, out);
      return new RbdImage(connection, handle, textsIn(id).join(), Number(out[0]));
    } catch (error) {
      await call("rbd_close", handle);
      throw error;
    }
  }

  /** Undefined if there is none. */
  static find(...args: Parameters<typeof RbdImage.open>): Promise<RbdImage | undefined> {
    return RbdImage.open(...args).catch(ignoring(Errno.noEntry));
  }

  /** Like {@link note}, without the dozen requests that open an image. */
  static async noteOn(connection: Connection, name: string, key: string, value: string): Promise<void> {
    const id = await connection.read(`rbd_id.${name}`); // after a length of 32 bits
    if (id === undefined) throw new CephError(Errno.noEntry, "rados_read");
    await new RbdImage(connection, null, textsIn(id.subarray(4)).join(), 0).note(key, value);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // It has no cached data, and the handle is freed in any case. An error would hide the first one.
    await this.connection.call("rbd_close", this.handle).catch(() => {});
  }

  /**
   * virtxd's notes. They are attributes of the header object: RBD's own metadata is inherited by clones, and
   * written through the owner of the lock, who may be frozen.
   */
  async notes(): Promise<ReadonlyMap<string, string>> {
    const { call, io } = this.connection, notes = new Map<string, string>();
    const [list, name, value, length] = [word(), word(), word(), word()];
    await call("rados_getxattrs", io, this.#header, list);
    try {
      for (;;) {
        await call("rados_getxattrs_next", pointerAt(list), name, value, length);
        const key = textAt(pointerAt(name));
        if (key === "") return notes;
        if (key.startsWith(NOTE)) notes.set(key.slice(NOTE.length), textAt(pointerAt(value), length));
      }
    } finally {
      await call("rados_getxattrs_end", pointerAt(list));
    }
  }

  /** Sets a note in ASCII, or removes it. */
  async note(key: string, value: string | undefined): Promise<void> {
    const { call, io } = this.connection;
    if (value !== undefined) await call("rados_setxattr", io, this.#header, NOTE + key, value, value.length);
    else await call("rados_rmxattr", io, this.#header, NOTE + key).catch(ignoring(Errno.noData));
  }

  /** Changes its stamp. RBD's own time of modification can lag by a minute. */
  touch(): Promise<void> {
    return this.note("stamp", crypto.randomUUID());
  }

  async stamp(): Promise<string> {
    const time = new BigUint64Array(new ArrayBuffer(16));
    await this.connection.call("rbd_get_modify_timestamp", this.handle, time);
    return [this.id, this.bytes, time[0], (await this.notes()).get("stamp")].join(" ");
  }

  /** The addresses of the other clients that have it open. One that is silent drops out after 30 s. */
  watchers(): Promise<readonly string[]> {
    const { call, address } = this.connection;
    return withRoom(16, async (room) => {
      const list = new BigUint64Array(3 * room), count = word(room); // { char *addr; int64_t id, cookie; }
      await call("rbd_watchers_list", this.handle, list, count);
      const all = Array.from({ length: Number(count[0]) }, (_, at) => textAt(pointerAt(list, 3 * at)));
      await call("rbd_watchers_list_cleanup", list, all.length);
      return all.filter((one) => one !== address);
    });
  }

  /** Whether a client that has it open answers in time. That only makes it reread the header. */
  async isAnswered(timeoutMs: number): Promise<boolean> {
    const { call, io } = this.connection, out = word();
    // The OSD reports a silent client as a timeout, but unlike its own silence, with a reply.
    await call("rados_notify2", io, this.#header, null, 0, timeoutMs, out, word()).catch((error) => {
      if (pointerAt(out) === null) throw error;
    });
    const reply = pointerAt(out),
      isAnswered = reply === null || new Deno.UnsafePointerView(reply).getUint32() > 0;
    await call("rados_buffer_free", reply);
    return isAnswered;
  }

  /** The other clients that hold its lock. */
  lockers(): Promise<readonly { readonly address: string; readonly unlock: () => Promise<unknown> }[]> {
    const { call, io, address: own } = this.connection;
    return withRoom(1_024, async (room) => {
      const list = () => [new Uint8Array(room), word(room)] as const;
      const [names, cookies, addresses] = [list(), list(), list()];
      await call(
        "rados_list_lockers",
        io,
        this.#header,
        LOCK,
        word(),
        ...list(),
        ...names,
        ...cookies,
        ...addresses,
      );
      return textsIn(addresses[0]).map((address, at) => ({
        address: address.replace(/^v[12]:/, ""), // as watchers and the blocklist have it
        unlock: () =>
          call(
            "rados_break_lock",
            io,
            this.#header,
            LOCK,
            textsIn(names[0])[at] ?? "",
            textsIn(cookies[0])[at] ?? "",
          ).catch(ignoring(Errno.noEntry)),
      })).filter(({ address }) => address !== own);
    });
  }

  async snapshots(): Promise<readonly string[]> {
    return [...(await this.snapshotIds()).keys()];
  }

  /** By name. A later snapshot has a higher id. */
  snapshotIds(): Promise<ReadonlyMap<string, number>> {
    const { call } = this.connection;
    return withRoom(64, async (room) => {
      const list = new BigUint64Array(3 * room); // { uint64_t id, size; char *name; }
      const length = await call("rbd_snap_list", this.handle, list, word(room));
      const names = Array.from({ length }, (_, at) => textAt(pointerAt(list, 3 * at + 2)));
      await call("rbd_snap_list_end", list);
      return new Map(names.map((name, at) => [name, Number(list[3 * at])]));
    });
  }

  /** In whole objects, with those of its parent. */
  async usedBytes(): Promise<number> {
    let bytes = 0;
    await this.diff({ offset: 0, length: this.bytes }, null, "objects", ({ length }) => bytes += length);
    return Math.min(bytes, this.bytes);
  }

  async hasClones(): Promise<boolean> {
    return await this.connection.call("rbd_list_children3", this.handle, word(), word()).catch(
      ignoring(Errno.range),
    ) === undefined;
  }

  /** Whether it has a valid object map that tracks changes. */
  async hasFastDiff(): Promise<boolean> {
    const features = word();
    const flags = word();
    await this.connection.call("rbd_get_features", this.handle, features);
    await this.connection.call("rbd_get_flags", this.handle, flags);
    return ((features[0] ?? 0n) & FEATURE_FAST_DIFF) !== 0n && ((flags[0] ?? 0n) & FLAGS_INVALID) === 0n;
  }

  /**
   * `rbd diff` of a range.
   * @param since a snapshot. Without one, all that exists is found
   * @param unit whole objects come from the object maps. Bytes take a request for each object of the range
   */
  async diff(
    { offset, length }: Extent,
    since: string | null,
    unit: "objects" | "bytes",
    found: (extent: Extent) => void,
  ): Promise<void> {
    const signature = { parameters: ["u64", "usize", "i32", "pointer"], result: "i32" } as const;
    const callback = Deno.UnsafeCallback.threadSafe(signature, (offset, length) => {
      found({ offset: Number(offset), length: Number(length) });
      return 0;
    });
    try {
      await this.connection.call(
        "rbd_diff_iterate2",
        this.handle,
        since,
        offset,
        length,
        1,
        unit === "objects" ? 1 : 0,
        callback.pointer,
        null,
      );
    } finally {
      callback.close();
    }
  }

  get #header(): string {
    return `rbd_header.${this.id}`;
  }
}
