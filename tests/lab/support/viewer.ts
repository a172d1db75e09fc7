// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { ConsoleStream } from "../../../lib/http/console_stream.ts";
import { ByteBuffer } from "../../../lib/std/bytes.ts";
import { within } from "../../../scripts/lab/until.ts";

const PATIENCE_MS = 60_000;

/** A VNC viewer (RFC 6143) that knows raw pictures and keys. It asks to have the screen for itself. */
export class Viewer {
  readonly #arrived = new ByteBuffer();

  private constructor(readonly line: ConsoleStream) {}

  /** Resolves after the handshake. */
  static async on(line: ConsoleStream): Promise<Viewer> {
    const viewer = new Viewer(line);
    const version = await viewer.#take(12);
    assert.equal(new TextDecoder().decode(version), "RFB 003.008\n");
    await line.write(version);
    assert.deepEqual([...await viewer.#take(2)], [1, 1], "one type of security: none");
    await viewer.#send(1);
    assert.deepEqual([...await viewer.#take(4)], [0, 0, 0, 0]);
    await viewer.#send(0);
    await viewer.#take(new DataView((await viewer.#take(24)).buffer).getUint32(20));
    return viewer;
  }

  /** Asks for the whole screen, and returns the number of pixels that arrive. */
  async look(): Promise<number> {
    await this.#send(3, 0, 0, 0, 0, 0, 255, 255, 255, 255);
    let pixels = 0;
    for (let left = new DataView((await this.#take(4)).buffer).getUint16(2); left > 0; left--) {
      const rectangle = new DataView((await this.#take(12)).buffer);
      pixels += (await this.#take(4 * rectangle.getUint16(4) * rectangle.getUint16(6))).length / 4;
    }
    return pixels;
  }

  /** Presses and releases the key of an ASCII character. */
  async press(character: string): Promise<void> {
    for (const isDown of [1, 0]) await this.#send(4, isDown, 0, 0, 0, 0, 0, character.charCodeAt(0));
  }

  /** How it ended. */
  async end(): Promise<{ readonly code: number; readonly reason: string }> {
    while (await within(PATIENCE_MS, "the screen to end", this.line.read()) !== undefined);
    return await this.line.ended;
  }

  async leave(): Promise<void> {
    this.line.close();
    await this.line.ended;
  }

  #send(...bytes: readonly number[]): Promise<void> {
    return this.line.write(Uint8Array.from(bytes));
  }

  async #take(count: number): Promise<Uint8Array<ArrayBuffer>> {
    while (this.#arrived.length < count) {
      const piece = await within(PATIENCE_MS, "the screen", this.line.read());
      if (piece === undefined) assert.fail(`The screen has ended: ${(await this.line.ended).reason}`);
      this.#arrived.append(piece);
    }
    const bytes = this.#arrived.bytes.slice(0, count);
    this.#arrived.drop(count);
    return bytes;
  }
}
