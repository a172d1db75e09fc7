// SPDX-License-Identifier: GPL-2.0-or-later
import { useEffect, useState } from "preact/hooks";
import { CONSOLE_CLOSE } from "../../http/console_protocol.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { Runstate } from "../../model/enums.ts";
import { inBackground } from "../../std/background.ts";
import { cluster, clusterChange } from "../live/store.ts";

const RETRY_MIN_MS = 50;
const RETRY_MAX_MS = 3_000;
/** After so many attempts in a row have failed, the user is told. */
const REFUSALS_TOLD = 4;

/** `refused`: the host does not open it. `taken`: another user has taken it. */
export type ConnectionState = "waiting" | "open" | "refused" | "taken";

/** Whether a VM is known to have a guest. */
export function hasGuest(uuid: string): boolean {
  const runstate = cluster.vms.get(uuid)?.runstate ?? Runstate.none;
  return runstate !== Runstate.none && !OFF.includes(runstate);
}

export interface ConnectionOptions {
  readonly uuid: string;
  readonly path: () => string;
  readonly protocol: string;
  /** Gets each socket before it opens. @param hasMoved whether the last one has ended by a migration */
  readonly use: (socket: WebSocket, hasMoved: boolean) => void;
  /** If it changes, a new connection is made. */
  readonly key: unknown;
}

/** Keeps a console connected while its VM has a guest: over off and on, migrations and lost connections. */
export function useConnection({ uuid, path, protocol, use, key }: ConnectionOptions): ConnectionState {
  const [state, setState] = useState<ConnectionState>("waiting");
  const { isLive } = cluster;
  useEffect(() => {
    let socket: WebSocket | undefined;
    let isOver = !isLive;
    const keep = async () => {
      for (let failures = 0, hasMoved = false; !isOver;) {
        if (hasGuest(uuid)) {
          const url = new URL(path(), location.href).href.replace(/^http/, "ws");
          const opening = socket = new WebSocket(url, protocol);
          opening.binaryType = "arraybuffer";
          failures++;
          opening.addEventListener("open", () => {
            [failures, hasMoved] = [0, false];
            setState("open");
          });
          use(opening, hasMoved);
          const { code } = await new Promise<CloseEvent>((closed) =>
            opening.addEventListener("close", closed)
          );
          if (isOver) return;
          if (code === CONSOLE_CLOSE.taken) return setState("taken");
          hasMoved ||= code === CONSOLE_CLOSE.moved;
        } else failures = 0;
        setState(failures >= REFUSALS_TOLD && !hasMoved ? "refused" : "waiting");
        await newsOf(
          uuid,
          hasGuest(uuid) ? Math.min(RETRY_MIN_MS * 2 ** failures, RETRY_MAX_MS) : RETRY_MAX_MS,
        );
      }
    };
    setState((state) => state === "taken" && !isLive ? state : "waiting");
    inBackground(keep());
    return () => {
      isOver = true;
      socket?.close();
    };
  }, [uuid, key, isLive]);
  return state;
}

/** Waits until a VM has changed, but not longer than this. */
function newsOf(uuid: string, ms: number): Promise<void> {
  const before = cluster.vms.get(uuid);
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      unwatch();
      resolve();
    };
    const timer = setTimeout(end, ms);
    const unwatch = clusterChange.watch(() => cluster.vms.get(uuid) !== before && end());
  });
}
