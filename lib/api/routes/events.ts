// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { hostHeader, type OpenStream } from "../pipeline/exchange.ts";
import type { EventFeed } from "../events/event_feed.ts";
import { EVENT_TYPES, type EventType } from "../events/feed_event.ts";
import { HEADERS } from "../../http/headers.ts";
import { respond } from "../../http/respond.ts";
import { VmFieldsParameter } from "../schema/queries.ts";
import { text, Uuid } from "../../wire/fields.ts";

const EventQuery = z.strictObject({
  types: z.string().transform((names, context) => {
    const types = names.split(",");
    if (types.every((name): name is EventType => EVENT_TYPES.some((type) => type === name))) return types;
    context.addIssue(`must be one or more of ${EVENT_TYPES.join(", ")}, separated by commas`);
    return z.NEVER;
  }).optional().openapi({
    type: "string",
    description: `Only these: some of ${EVENT_TYPES.join(", ")}, separated by commas`,
    example: "vm,operation",
  }),
  vm: Uuid.optional().openapi({ description: "Only events of this VM and of its operations" }),
  fields: VmFieldsParameter,
});

export function addEventOperations(endpoints: Endpoints, feed: EventFeed): void {
  endpoints.add({
    id: "Events",
    access: "viewer",
    method: "get",
    path: "/events",
    tag: "Operations",
    summary: "Follow the changes of hosts, VMs and operations",
    description:
      "Server-Sent Events of the whole cluster, from any host. The data of `host` and `vm` events is an item of HostList or " +
      "VmList, or `uuid` and `removed`. The data of `operation` events is the answer of OperationGet without progress. " +
      "A `progress` event is that answer with progress. It comes at most once a second for each operation, if the " +
      "progress has changed. " +
      "An `ha` event is an HaHost or the state of an HaVm, with `of` and `host`, as this host sees it.\n\n" +
      "A client that reconnects to the same host with Last-Event-ID gets each missed event once. If that is impossible, because " +
      "virtxd was restarted or there were too many events, it gets an event `resync`, and has to read the lists again. It " +
      "also gets one if operations of another host may have been missed. To miss nothing, open the events before you read " +
      "the lists. Comments between the events show that the connection works. A client that is too slow is disconnected.",
    query: EventQuery,
    headers: {
      "Last-Event-ID": {
        description: "The id of the last event that the client had",
        example: "0a1b2c3d-4711",
      },
    },
    streams: true,
    isFiltered: true,
    answers: {
      200: {
        description: "Events until the client disconnects",
        schema: text("Events"),
        type: "text/event-stream",
      },
    },
    failures: ["unavailable"],
  }, async ({ query: { types = EVENT_TYPES, vm, fields }, request: { headers }, exchange }) => {
    const isOwn = hostHeader(exchange, HEADERS.loop) !== null;
    const filter = { types: new Set(types), vm, isOwn, isFull: fields === "full" };
    // Hosts get progress without asking for it.
    if (isOwn) filter.types.add("progress");
    const onOpen = (stream: OpenStream): void => void (exchange.stream = stream);
    const to = { client: exchange.connection.client(), principal: exchange.principal, onOpen };
    return respond(200, await feed.open(filter, headers.get("last-event-id"), to), "text/event-stream");
  });
}
