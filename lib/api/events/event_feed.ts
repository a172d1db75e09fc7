// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import {
  type Principal,
  privateScope,
  seesAllOf,
  type User,
  visibleHosts,
} from "../../model/access/principal.ts";
import { VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { Job } from "../../std/regularly.ts";
import type { Operations } from "../../vm/operations/operations.ts";
import type { MemberOf } from "../lists/list_items.ts";
import type { OpenStream } from "../pipeline/exchange.ts";
import type { ApiPorts } from "../pipeline/feature_ports.ts";
import { PrivateEvents } from "./private_events.ts";
import { EventLog } from "./event_log.ts";
import { secretsHiddenFrom, withoutSecrets } from "../privacy/hidden_secrets.ts";
import {
  type EventFilter,
  type FeedEvent,
  gapEvent,
  haEvent,
  InventoryEvents,
  isWanted,
  operationEvent,
  progressEvent,
  relayedOperationEvent,
  resyncJson,
  VisibleEvents,
  wantsRelayed,
} from "./feed_event.ts";
import type { OperationRelay, RelayListener } from "./operation_relay.ts";
import { ProgressWatch } from "./progress_watch.ts";
import { RelayLease } from "./relay_lease.ts";

/** How many streams may be open, of all clients and of one. Each of the other hosts may have one. */
const STREAMS_MAX = 1_024;
const STREAMS_MAX_PER_CLIENT = 128;
/** About how much is sent at once, in characters. */
const CHUNK_LENGTH = 32 * 1024;
/** How often a stream without news gets a comment, so that clients notice a dead connection. */
const HEARTBEAT_MS = 15_000;
/** How long a client should wait before it reconnects. */
const RETRY_MS = 2_000;

/** Why a client that resumes may have missed events. */
const TOO_OLD = "they are too old, or predate a restart of virtxd";

/** Reports operations of other hosts to the listener until disposed. */
type RelayMaker = (listener: RelayListener) => Pick<OperationRelay, "ready"> & Disposable;

/** The stream of a client. It holds no events, only the number of the last one that was sent. */
interface Stream {
  readonly filter: EventFilter;
  /** Each hides some events. Empty if the client may see all. */
  views: readonly (PrivateEvents | VisibleEvents)[];
  /** The user for whom they were made. */
  principal: Principal | undefined;
  /** Whether the client may see more than when it read the lists. */
  isResyncDue: boolean;
  readonly onEnd: () => void;
  /** The client's address, or undefined on the unix socket. */
  readonly client: string | undefined;
  sent: number;
  /** Whether the client waits for the next event. If not, it still has to read what was sent. */
  isReading: boolean;
  isHeartbeatDue: boolean;
  readonly close: () => void;
}

/**
 * The changes of hosts, VMs and operations as Server-Sent Events (WHATWG HTML §9.2), in one order for all
 * clients. A client that reconnects gets each missed event once. If too many were missed, it gets a `resync`
 * event instead, and has to read everything again.
 */
export class EventFeed implements Disposable {
  readonly #log = new EventLog<FeedEvent>();
  readonly #inventory: Inventory;
  readonly #relay: RelayLease | undefined;
  readonly #progress: ProgressWatch;
  readonly #streams = new Set<Stream>();
  readonly #held = new DisposableStack();
  #news = Promise.withResolvers<void>();
  #ended = false;
  #heartbeat: Job | undefined;

  /** @param o.relayTo follows the operations of other hosts. Undefined if this host is alone. */
  constructor(
    o: {
      readonly inventory: Inventory;
      readonly memberOf: MemberOf;
      readonly operations: Operations;
      /** The UUID of this host. */
      readonly hostUuid: string;
      readonly watchHa?: ApiPorts["watchHa"];
      readonly relayTo?: RelayMaker | undefined;
    },
  ) {
    const events = new InventoryEvents(o);
    this.#inventory = o.inventory;
    this.#relay = o.relayTo && this.#held.use(this.#leaseOf(o.relayTo));
    this.#held.use(o.inventory.watch({
      host: (uuid, host) => this.#push(events.host(uuid, host)),
      vm: (uuid, vm) => this.#push(events.vm(uuid, vm)),
    }));
    this.#held.use(o.operations.watch((operation) => this.#push(operationEvent(operation, o.hostUuid))));
    this.#progress = this.#held.use(
      new ProgressWatch({
        operations: o.operations,
        isHeard: () => [...this.#streams].some(({ filter }) => filter.types.has("progress")),
        tell: (operation, progress) => this.#push(progressEvent(operation, progress)),
      }),
    );
    this.#held.use(o.watchHa?.((event) => this.#push(haEvent(event))));
  }

  /** How many streams are open. */
  get streams(): number {
    return this.#streams.size;
  }

  /** Ends all streams. */
  [Symbol.dispose](): void {
    this.#ended = true;
    this.#held.dispose();
    for (const stream of this.#streams) if (!stream.isReading) stream.close();
    this.#wake();
    this.#heartbeat?.[Symbol.dispose]();
  }

  /**
   * Opens a stream of events: from now on, or resuming after the given id. Resolves once no later event can
   * be missed.
   * @param o.client its address, or undefined on the unix socket
   * @param o.principal its scope decides what the client sees
   * @param o.onOpen gets the means to keep the stream in line with that user's rights
   * @throws VirtxError overloaded; shutting_down
   */
  async open(
    filter: EventFilter,
    lastEventId: string | null,
    { client, principal, onOpen }: {
      readonly client?: string | undefined;
      readonly principal?: Principal | undefined;
      readonly onOpen?: (stream: OpenStream) => void;
    },
  ): Promise<ReadableStream<Uint8Array>> {
    const since = wantsRelayed(filter) && !this.#ended ? await this.#relay?.keep() : undefined;
    this.#requireRoom(client);
    const { last } = this.#log;
    const hosts = visibleHosts(principal);
    const isPrivate = privateScope(principal) !== undefined;
    const views = this.#viewsFor(principal);
    let from: number | undefined = last;
    // Which VMs a client had seen that may not see all is not known any more.
    if (lastEventId !== null) {
      from = views.length > 0 ? undefined : this.#log.numberOf(lastEventId, since ?? 0);
    }
    let start = `retry: ${RETRY_MS}\n`;
    start += from === undefined
      ? this.#resync(
        hosts ? "your token is for certain hosts" : isPrivate ? "your scope is private" : TOO_OLD,
      )
      : this.#mark(from);
    const encoder = new TextEncoder();
    const { promise: ended, resolve: onEnd } = Promise.withResolvers<void>();
    let stream: Stream;
    return new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          const close = () => {
            this.#remove(stream);
            controller.close();
          };
          stream = {
            filter,
            views,
            principal,
            isResyncDue: false,
            onEnd,
            client,
            sent: from ?? last,
            isReading: false,
            isHeartbeatDue: false,
            close,
          };
          this.#add(stream);
          onOpen?.({ follow: (user) => this.#follow(stream, user), ended });
          controller.enqueue(encoder.encode(start));
        },
        pull: async (controller) => {
          stream.isReading = true;
          const text = await this.#nextOf(stream);
          stream.isReading = false;
          if (text === undefined) stream.close();
          else if (this.#streams.has(stream)) controller.enqueue(encoder.encode(text));
        },
        cancel: () => this.#remove(stream),
      },
      { highWaterMark: 0 },
    );
  }

  #viewsFor(principal: Principal | undefined): Stream["views"] {
    const hosts = visibleHosts(principal);
    const isPrivate = principal?.kind === "user" && privateScope(principal) !== undefined;
    return [
      ...isPrivate ? [new PrivateEvents(principal, this.#inventory)] : [],
      ...hosts ? [new VisibleEvents(hosts, this.#inventory)] : [],
    ];
  }

  /** A stream has to end if its user may see less. One that may see more goes on with a `resync`. */
  #follow(stream: Stream, user: User): boolean {
    if (!seesAllOf(user, stream.principal)) return false;
    const seesSame = seesAllOf(stream.principal, user);
    // Its role and scope also decide which secrets it reads.
    stream.principal = user;
    if (seesSame) return true;
    stream.views = this.#viewsFor(user);
    stream.isResyncDue = true;
    this.#wake();
    return true;
  }

  #requireRoom(client: string | undefined): void {
    const refuse = (code: "shutting_down" | "overloaded", why: string) =>
      new VirtxError(code, msg`Cannot follow events: ${safe(why)}`, { retryAfterS: 10 });
    if (this.#ended) throw refuse("shutting_down", "virtxd is stopping");
    if (this.#streams.size >= STREAMS_MAX) {
      throw refuse("overloaded", `${STREAMS_MAX} clients are already connected`);
    }
    let mine = 0;
    for (const stream of this.#streams) if (stream.client === client) mine++;
    if (mine >= STREAMS_MAX_PER_CLIENT) {
      throw refuse("overloaded", `${STREAMS_MAX_PER_CLIENT} clients from this address are already connected`);
    }
  }

  #leaseOf(relayTo: RelayMaker): RelayLease {
    const listener: RelayListener = {
      operation: (operation) => this.#push(relayedOperationEvent(operation)),
      gap: (reason) => this.#push(gapEvent(reason)),
    };
    return new RelayLease({
      begin: () => relayTo(listener),
      ready: () => {
        // No client can have seen this event's number before, so it marks where the relay begins.
        this.#push(gapEvent("operations of other hosts were not followed"));
        return this.#log.last;
      },
      isHeard: () => [...this.#streams].some(({ filter }) => wantsRelayed(filter)),
    });
  }

  #push(event: FeedEvent): void {
    this.#log.push(event);
    if (this.#streams.size === 0) return;
    for (const stream of this.#streams) {
      if (!stream.isReading && this.#log.isLost(stream.sent)) stream.close();
    }
    this.#wake();
  }

  #wake(): void {
    this.#news.resolve();
    this.#news = Promise.withResolvers();
  }

  /** Waits for the next text of a stream. Resolves with undefined when the stream ends. */
  async #nextOf(stream: Stream): Promise<string | undefined> {
    while (!this.#ended && this.#streams.has(stream)) {
      const text = this.#take(stream);
      if (text !== "") return text;
      await this.#news.promise;
    }
    return undefined;
  }

  #take(stream: Stream): string {
    const log = this.#log;
    if (log.isLost(stream.sent) || stream.isResyncDue) {
      const why = stream.isResyncDue ? "your scope has changed" : "there were too many at once";
      stream.sent = log.last;
      stream.isResyncDue = false;
      return this.#resync(why);
    }
    let text = "";
    while (stream.sent < log.last && text.length < CHUNK_LENGTH) {
      let event = log.at(++stream.sent);
      for (const view of stream.views) event &&= view.take(event);
      if (event && isWanted(event, stream.filter)) {
        text += `event: ${event.type}\ndata: ${shownData(event, stream)}\n${this.#mark(stream.sent)}`;
      }
    }
    // A client that wants few events gets a new id as well. Otherwise its last one might be lost when it
    // reconnects.
    if (text === "" && stream.isHeartbeatDue) text = `: no news\n${this.#mark(stream.sent)}`;
    stream.isHeartbeatDue = false;
    return text;
  }

  /** The end of an event, with the id after which the client can resume. */
  #mark(number: number): string {
    return `id: ${this.#log.idOf(number)}\n\n`;
  }

  #resync(why: string): string {
    return `event: resync\ndata: ${resyncJson(why)}\n${this.#mark(this.#log.last)}`;
  }

  #add(stream: Stream): void {
    this.#streams.add(stream);
    this.#progress.consider();
    this.#heartbeat ??= new Job(() => {
      for (const each of this.#streams) each.isHeartbeatDue = true;
      this.#wake();
    }, { pauseMs: () => HEARTBEAT_MS }).runIn(HEARTBEAT_MS);
  }

  #remove(stream: Stream): void {
    this.#streams.delete(stream);
    stream.onEnd();
    if (!this.#ended) this.#relay?.linger();
    if (this.#streams.size > 0) return;
    this.#heartbeat?.[Symbol.dispose]();
    this.#heartbeat = undefined;
  }
}

/** The JSON of an event, without the secrets that the stream's user may not read. */
function shownData({ entry, render }: FeedEvent, { filter, principal }: Stream): string {
  const hides = secretsHiddenFrom(principal);
  // The JSON of a VM may lack the tag that puts it into the user's scope.
  return hides ? withoutSecrets(render(filter), (vm) => hides(entry ?? vm)) : render(filter);
}
