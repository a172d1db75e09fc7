// SPDX-License-Identifier: GPL-2.0-or-later
import { type CLibrary, openLibc } from "./open_libc.ts";
import { O_CLOEXEC } from "./symbols.ts";

const SYMBOLS = {
  // int socket(int domain, int type, int protocol);
  socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
  // int close(int fd);
  close: { parameters: ["i32"], result: "i32" },
  // ssize_t sendto(int sockfd, const void *buf, size_t len, int flags, const struct sockaddr *dest_addr,
  //                socklen_t addrlen);
  sendto: { parameters: ["i32", "buffer", "usize", "i32", "buffer", "u32"], result: "isize" },
} as const satisfies Deno.ForeignLibraryInterface;

/** From <sys/socket.h>. The values are the same on x86_64 and aarch64. */
const AF_UNIX = 1, SOCK_DGRAM = 2;
const MSG_DONTWAIT = 0x40, MSG_NOSIGNAL = 0x4000;

/**
 * Sends messages to the service manager that started this process, see sd_notify(3). The runtime can only
 * send datagrams from a socket with a path of its own, and none to abstract addresses.
 *
 * The socket stays open, so that messages still get out when the process has no descriptors left.
 */
export class NotifySocket implements Disposable {
  readonly #library: CLibrary<typeof SYMBOLS>;
  readonly #address: Uint8Array<ArrayBuffer>;
  readonly #fd: number;

  /**
   * @param address of NOTIFY_SOCKET: a path, or "@name" for an abstract address
   * @throws VirtxError `unavailable` if libc cannot be loaded
   */
  constructor(address: string) {
    this.#library = openLibc(SYMBOLS);
    this.#address = socketAddress(address);
    this.#fd = this.#library.symbols.socket(AF_UNIX, SOCK_DGRAM | O_CLOEXEC, 0);
  }

  /** Returns whether the message was sent. Never waits for the receiver. */
  send(message: string): boolean {
    const bytes = new TextEncoder().encode(message);
    const { sendto } = this.#library.symbols;
    const flags = MSG_DONTWAIT | MSG_NOSIGNAL;
    const sent = sendto(this.#fd, bytes, BigInt(bytes.length), flags, this.#address, this.#address.length);
    return Number(sent) === bytes.length;
  }

  [Symbol.dispose](): void {
    this.#library.symbols.close(this.#fd);
    this.#library.close();
  }
}

/**
 * Returns a struct sockaddr_un, see unix(7). An abstract address begins with NUL, and ends with its length.
 */
function socketAddress(address: string): Uint8Array<ArrayBuffer> {
  const name = new TextEncoder().encode(address.replace(/^@/, "\0"));
  const bytes = new Uint8Array(2 + name.length);
  new DataView(bytes.buffer).setUint16(0, AF_UNIX, true);
  bytes.set(name, 2);
  return bytes;
}
