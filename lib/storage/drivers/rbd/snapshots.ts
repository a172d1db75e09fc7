// SPDX-License-Identifier: GPL-2.0-or-later
import type { Extent } from "../../../model/api.gen.ts";
import type { MeasuredContent } from "../content.ts";
import { toMiB } from "../driver.ts";
import type { NativeSnapshots } from "../native.ts";
import { changesBetween, trackChanges } from "./changes.ts";
import type { Connections } from "./connections.ts";
import { breakStaleLock } from "./fence.ts";
import { RbdImage } from "./image.ts";
import { Errno, ignoring } from "./librbd.ts";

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

  changes(path: string, since: string, snapshot: string): AsyncIterable<readonly Extent[]> {
    return changesBetween(this.connections, path, since, snapshot);
  }

  #change(
    call: "rbd_snap_create" | "rbd_snap_remove" | "rbd_snap_rollback",
    path: string,
    snapshot: string,
  ): Promise<void> {
    return this.connections.use(path, async (connection, name) => {
      await using image = await RbdImage.open(connection, name, "rbd_open");
      await breakStaleLock(image);
      if (call === "rbd_snap_create") await trackChanges(image);
      await connection.call(call, image.handle, snapshot);
    }, call === "rbd_snap_rollback" ? "long" : "short");
  }
}
