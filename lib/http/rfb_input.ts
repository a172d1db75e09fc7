// SPDX-License-Identifier: GPL-2.0-or-later
import { ByteBuffer } from "../std/bytes.ts";

/** The versions of RFB (RFC 6143 §7.1.1), and whether a client of each chooses the type of security. */
const VERSIONS: ReadonlyMap<string, boolean> = new Map([
  ["RFB 003.003\n", false],
  ["RFB 003.007\n", true],
  ["RFB 003.008\n", true],
]);
const VERSION_BYTES = 12;
const SHARED = 1;

/** A message of a client, or a part of its handshake. */
interface Message {
  readonly bytes: number;
  readonly isPassed: boolean;
}

/** The client has sent something that is not RFB, or not known here. */
export class NotRfb extends Error {
  override readonly name = "NotRfb";
}

/**
 * Filters what a viewer sends to a VNC server that asks for no password. Each viewer shares the screen,
 * whatever it asks for, so that it cannot disconnect the others. Of a viewer that may only look, only the
 * messages pass that ask for pictures.
 */
export class RfbInput {
  readonly #isViewOnly: boolean;
  readonly #arrived = new ByteBuffer();
  #stage: "version" | "security" | "init" | "messages" = "version";
  /** What is left of the present message. It is not collected, so its length does not matter. */
  #rest: Message = { bytes: 0, isPassed: true };

  constructor({ isViewOnly }: { readonly isViewOnly: boolean }) {
    this.#isViewOnly = isViewOnly;
  }

  /**
   * Takes the next bytes of the client, in pieces of any size, and returns what the server is to get.
   * @throws NotRfb
   */
  filter(piece: Uint8Array): Uint8Array<ArrayBuffer> {
    this.#arrived.append(piece);
    const passed = new ByteBuffer();
    let rest = this.#arrived.bytes;
    while (rest.length > 0) {
      const message = this.#rest.bytes > 0 ? this.#rest : this.#next(rest);
      if (message === undefined) break;
      const part = rest.subarray(0, message.bytes);
      if (message.isPassed) passed.append(part);
      this.#rest = { ...message, bytes: message.bytes - part.length };
      rest = rest.subarray(part.length);
    }
    this.#arrived.drop(this.#arrived.length - rest.length);
    return passed.bytes;
  }

  /** The message that begins with these bytes, or undefined if they do not tell yet. */
  #next(bytes: Uint8Array): Message | undefined {
    switch (this.#stage) {
      case "version": {
        if (bytes.length < VERSION_BYTES) return undefined;
        const chooses = VERSIONS.get(String.fromCharCode(...bytes.subarray(0, VERSION_BYTES)));
        if (chooses === undefined) throw new NotRfb("a viewer has to speak RFB 3.3, 3.7 or 3.8");
        this.#stage = chooses ? "security" : "init";
        return pass(VERSION_BYTES);
      }
      case "security":
        this.#stage = "init";
        return pass(1);
      case "init":
        this.#stage = "messages";
        bytes[0] = SHARED;
        return pass(1);
      case "messages":
        return this.#isViewOnly ? viewerMessage(bytes) : pass(Infinity);
    }
  }
}

/** The messages of RFC 6143 §7.5, and the extensions that QEMU knows. */
function viewerMessage(bytes: Uint8Array): Message | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const after = (head: number, message: () => Message) => bytes.length < head ? undefined : message();
  switch (bytes[0]) {
    case 0: // SetPixelFormat
      return pass(20);
    case 2: // SetEncodings
      return after(4, () => pass(4 + 4 * view.getUint16(2)));
    case 3: // FramebufferUpdateRequest
      return pass(10);
    case 4: // KeyEvent
      return drop(8);
    case 5: // PointerEvent
      return drop(6);
    case 6: // ClientCutText; the extended form has a negative length
      return after(8, () => drop(8 + Math.abs(view.getInt32(4))));
    case 250: // xvp, which switches the guest off or resets it
      return drop(4);
    case 251: // SetDesktopSize
      return after(8, () => drop(8 + 16 * view.getUint8(6)));
    case 255: // QEMU: a key with its scan code, or a request for sound, of which only the format has data
      return after(4, () => drop(bytes[1] === 0 ? 12 : view.getUint16(2) === 2 ? 10 : 4));
    default:
      throw new NotRfb(`a viewer that only looks cannot send a message of type ${bytes[0]}`);
  }
}

function pass(bytes: number): Message {
  return { bytes, isPassed: true };
}

function drop(bytes: number): Message {
  return { bytes, isPassed: false };
}
