// SPDX-License-Identifier: GPL-2.0-or-later
import { readServerSentEvents } from "../http/server_sent_events.ts";
import type { HaHost } from "../model/api.gen.ts";
import { errorMessage, isAway, VirtxError } from "../model/error.ts";
import { delay } from "../std/delay.ts";
import { parseIfJson } from "../std/json.ts";
import { type HostItem, hostItem } from "./hosts.ts";
import { type OperationItem, operationItem } from "./operations.ts";
import { fieldsOf, readAs } from "./read.ts";
import { type QueryOf, requestFor } from "./routes.ts";
import type { Server } from "./server.ts";
import { type VmItem, vmItem } from "./vms.ts";

/** An event of the cluster (Server-Sent Events, WHATWG HTML §9.2). */
export interface ServerEvent {
  readonly type: string;
  readonly data: string;
  /** Where to resume after this event. Empty if the server has not sent an id yet. */
  readonly id: string;
}

/** What an event says. A newer host may send `other` types. */
export type EventContent =
  | { readonly kind: "vm"; readonly vm: VmItem }
  | { readonly kind: "host"; readonly host: HostItem }
  | { readonly kind: "operation"; readonly operation: OperationItem }
  | { readonly kind: "ha"; readonly of: string; readonly state: HaHost }
  | { readonly kind: "removed"; readonly uuid: string }
  | { readonly kind: "resync"; readonly reason: string }
  | { readonly kind: "other" };

export function contentOf({ type: kind, data }: ServerEvent): EventContent {
  const value = parseIfJson(data);
  const fields = fieldsOf(value, `an event of type ${kind}`);
  if (fields.raw("removed") === true) return { kind: "removed", uuid: fields.text("uuid") };
  if (kind === "vm") return { kind, vm: vmItem(readAs("VmListItem", value)) };
  if (kind === "host") return { kind, host: hostItem(readAs("HostListItem", value)) };
  if (kind === "operation") return { kind, operation: operationItem(readAs("TrackedOperation", value)) };
  if (kind === "ha") return { kind, of: fields.text("of"), state: readAs("HaHost", value) };
  return kind === "resync" ? { kind, reason: fields.text("reason") } : { kind: "other" };
}

/** Delays between attempts to connect again: the first and the longest. */
const RETRY_MS = 250;
const RETRY_MAX_MS = 5_000;

/** The longest event that is accepted, in characters. */
const EVENT_MAX = 1024 * 1024;

export interface FollowOptions {
  readonly query?: QueryOf<"GET /events">;
  readonly signal: AbortSignal;
  /** Called when a stream begins. Data that is read from then on is at least as new as its first event. */
  readonly onOpen?: () => void | Promise<void>;
  readonly onEvent: (event: ServerEvent) => void | Promise<void>;
  /**
   * Called with the reason when the stream breaks off. The client then connects again, maybe to another
   * server.
   */
  readonly onLost?: (reason: string) => void;
}

/**
 * Follows the events of the cluster. If the stream breaks off, it resumes with whichever server answers. Ends
 * only when the signal is aborted or a callback throws.
 * @throws VirtxError if no server answers the first time; what a callback throws; the signal's reason
 */
export async function follow(server: Server, o: FollowOptions): Promise<void> {
  let id = "";
  let everOpen = false;
  let ms = RETRY_MS;
  while (!o.signal.aborted) {
    const callbacks = new Callbacks();
    try {
      await server.follow(requestFor("GET /events", { query: o.query }).path, async (response) => {
        everOpen = true;
        ms = RETRY_MS;
        await callbacks.run(() => o.onOpen?.());
        if (response.body === null) return;
        for await (const event of readEvents(response.body, (seen) => id = seen)) {
          await callbacks.run(() => o.onEvent(event));
        }
      }, { headers: id === "" ? {} : { "last-event-id": id }, signal: o.signal });
      o.onLost?.("it has ended the stream");
    } catch (error) {
      o.signal.throwIfAborted();
      if (callbacks.failure !== undefined) throw callbacks.failure.error;
      if (!everOpen || (error instanceof VirtxError && !isAway(error))) throw error;
      o.onLost?.(errorMessage(error));
    }
    await delay(ms, o.signal);
    ms = Math.min(RETRY_MAX_MS, ms * 2);
  }
  o.signal.throwIfAborted();
}

/** Remembers what a callback threw. It arrives wrapped like an error of the connection. */
class Callbacks {
  failure: { readonly error: unknown } | undefined;

  async run(callback: () => void | Promise<void>): Promise<void> {
    try {
      await callback();
    } catch (error) {
      this.failure = { error };
      throw error;
    }
  }
}

/**
 * Splits a stream into events.
 * @param onId is called with the latest id, also for heartbeats, which have no event
 */
export async function* readEvents(
  body: ReadableStream<Uint8Array>,
  onId: (id: string) => void = () => {},
): AsyncGenerator<ServerEvent> {
  for await (const { name, data, id } of readServerSentEvents(body, EVENT_MAX)) {
    onId(id);
    if (data !== undefined) yield { type: name, data, id };
  }
}
