// SPDX-License-Identifier: GPL-2.0-or-later
import { closeQuietly } from "../../../http/ws.ts";
import { reasonOf } from "../../../posix/reason.ts";
import { writeAll } from "../../../std/bytes.ts";
import { regularly } from "../../../std/regularly.ts";
import type { ConsoleEnding } from "../../../vm/guest/console_fate.ts";
import type { VmConsole } from "../../../vm/guest/consoles.ts";
import { CHUNK_BYTES } from "../model/protocol.ts";

const WATCH_MS = 1_000;

/** The guest's end of a tunnel. An empty piece stands for TCP's FIN. */
export class GuestSocket implements VmConsole {
  readonly #ending = Promise.withResolvers<ConsoleEnding>();
  readonly ended: Promise<ConsoleEnding> = this.#ending.promise;
  readonly #buffer = new Uint8Array(CHUNK_BYTES);
  readonly #watch: Disposable;
  #hasOutputEnded = false;

  /** @param departure tells when the guest has stopped or migrated, which closes no socket */
  constructor(private readonly socket: Deno.TcpConn, departure: () => ConsoleEnding | undefined) {
    socket.setNoDelay();
    socket.setKeepAlive();
    this.#watch = regularly(WATCH_MS, () => {
      const ending = departure();
      if (ending) this.#end(ending);
    });
  }

  async read(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    if (this.#hasOutputEnded) return undefined;
    try {
      const count = await this.socket.read(this.#buffer);
      this.#hasOutputEnded = count === null;
      return this.#buffer.slice(0, count ?? 0);
    } catch (error) {
      this.#fail(error);
    }
  }

  async write(bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    try {
      await (bytes.length === 0 ? this.socket.closeWrite() : writeAll(this.socket, bytes));
    } catch (error) {
      this.#fail(error);
    }
  }

  close(): void {
    this.#end({ fate: "closed", reason: "" });
  }

  #fail(error: unknown): void {
    this.#end({ fate: "lost", reason: `Lost the connection to the guest: ${reasonOf(error)}` });
  }

  #end(ending: ConsoleEnding): void {
    this.#ending.resolve(ending);
    this.#watch[Symbol.dispose]();
    closeQuietly(this.socket);
  }
}
