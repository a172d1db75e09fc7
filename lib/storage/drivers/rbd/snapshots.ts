// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../../../model/api.gen.ts";
import type { MeasuredContent } from "../content.ts";
import { toMiB } from "../driver.ts";
import type { NativeSnapshots } from "../native.ts";
import type { Connections } from "./connections.ts";
import { breakStaleLock } from "./fence.ts";
import { RbdImage } from "./image.ts";
import { Errno, ignoring } from "./librbd.ts";

/** How much of an image one call compares. It cannot be cancelled meanwhile. */
const WINDOW_BYTES = 4 * 2 ** 30;

export class RbdSnapshots implements NativeSnapshots {
  constructor(private readonly connections: Connections) {}

  list(path: string): Promise<readonly string[]> {
    return this.connections.use(path, async (connection, name) => {
      await using image = await RbdImage.find(connection, name);
      return await image?.snapshots() ?? [];
    });
  }

  take(path: string, snapshot: string): Promise<void> {
    return this.#change("rbd_snap_create", path, snapshot);
  }

  delete(path: string, snapshot: string): Promise<void> {
    return this.#change("rbd_snap_remove", path, snapshot).catch(ignoring(Errno.noEntry));
  }

  rollBack(path: string, snapshot: string): Promise<void> {
    return this.#change("rbd_snap_rollback", path, snapshot);
  }

  content(path: string, snapshot: string): Promise<MeasuredContent> {
    return this.connections.use(path, async (connection, name) => {
      await using image = await RbdImage.open(connection, name, undefined, snapshot);
      return {
        ...await this.connections.forQemu(path, snapshot),
        bytes: image.bytes,
        physicalMiB: toMiB(image.bytes),
      };
    });
  }

  async *changes(path: string, since: string, snapshot: string): AsyncGenerator<readonly Extent[]> {
    for (let offset = 0, bytes = 1; offset < bytes; offset += WINDOW_BYTES) {
      yield await this.connections.use(path, async (connection, name) => {
        await using image = await RbdImage.open(connection, name, undefined, snapshot);
        const extents: Extent[] = [];
        bytes = image.bytes;
        await image.diff(
          { offset, length: Math.min(WINDOW_BYTES, bytes - offset) },
          since,
          (one) => extents.push(one),
        );
        return extents;
      }, "long");
    }
  }

  #change(
    call: "rbd_snap_create" | "rbd_snap_remove" | "rbd_snap_rollback",
    path: string,
    snapshot: string,
  ): Promise<void> {
    return this.connections.use(path, async (connection, name) => {
      await using image = await RbdImage.open(connection, name, "rbd_open");
      await breakStaleLock(image);
      await connection.call(call, image.handle, snapshot);
    }, call === "rbd_snap_rollback" ? "long" : "short");
  }
}
