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
  #hasOutputEnded = false;

  /**
   * @param obstacle tells why no more data may pass, such as a guest that has stopped, which closes no socket
   * @param held is disposed at the end
   */
  constructor(
    private readonly socket: Deno.TcpConn,
    private readonly obstacle: () => ConsoleEnding | undefined,
    private readonly held: DisposableStack = new DisposableStack(),
  ) {
    held.defer(() => closeQuietly(socket));
    socket.setNoDelay();
    socket.setKeepAlive();
    held.use(regularly(WATCH_MS, () => void this.#mayContinue()));
  }

  async read(): Promise<Uint8Array<ArrayBuffer> | undefined> {
    if (this.#hasOutputEnded) return undefined;
    try {
      const count = await this.socket.read(this.#buffer);
      this.#hasOutputEnded = count === null;
      return this.#mayContinue() ? this.#buffer.slice(0, count ?? 0) : undefined;
    } catch (error) {
      this.#fail(error);
    }
  }

  async write(bytes: Uint8Array<ArrayBuffer>): Promise<void> {
    if (!this.#mayContinue()) return;
    try {
      await (bytes.length === 0 ? this.socket.closeWrite() : writeAll(this.socket, bytes));
    } catch (error) {
      this.#fail(error);
    }
  }

  close(): void {
    this.#end({ fate: "closed", reason: "" });
  }

  #mayContinue(): boolean {
    const ending = this.obstacle();
    if (ending) this.#end(ending);
    return !this.held.disposed;
  }

  #fail(error: unknown): void {
    if (!this.#mayContinue()) return; // a stranger's reset is only the symptom
    this.#end({ fate: "lost", reason: `Lost the connection to the guest: ${reasonOf(error)}` });
  }

  #end(ending: ConsoleEnding): void {
    this.#ending.resolve(ending);
    this.held.dispose();
  }
}
