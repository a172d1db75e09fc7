// SPDX-License-Identifier: GPL-2.0-or-later
import { createParser } from "eventsource-parser";
import { VirtxError } from "../model/error.ts";

/** A block of a stream of Server-Sent Events (WHATWG HTML §9.2.6) that has data or an id. */
export interface ServerSentEvent {
  /** "message" by default. */
  readonly name: string;
  /** Undefined if the block is no event and only sets the id, as a heartbeat does. */
  readonly data: string | undefined;
  /** The id for resuming after this block, or empty if there was none yet. */
  readonly id: string;
}

/**
 * Reads the blocks of a stream.
 * @param lengthMax how many characters may arrive without completing one
 * @throws VirtxError unreachable if more arrive
 */
export async function* readServerSentEvents(
  body: ReadableStream<Uint8Array>,
  lengthMax: number,
): AsyncGenerator<ServerSentEvent> {
  const blocks: ServerSentEvent[] = [];
  let id = "";
  let length = 0;
  const parser = createParser({
    onId: (next) => {
      id = next;
      blocks.push({ name: "message", data: undefined, id });
    },
    onEvent: (event) => {
      if (event.id !== undefined) blocks.pop(); // the same block, from onId
      blocks.push({ name: event.event ?? "message", data: event.data, id });
    },
  });
  for await (const text of body.pipeThrough(new TextDecoderStream())) {
    parser.feed(text);
    length = blocks.length > 0 ? 0 : length + text.length;
    if (length > lengthMax) throw new VirtxError("unreachable", "its events are too long");
    yield* blocks.splice(0);
  }
}
