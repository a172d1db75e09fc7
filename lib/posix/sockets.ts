// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { readSocketName, type SocketName } from "./socket_addresses.ts";
import { cString, libcPaths, O_CLOEXEC, O_RDONLY } from "./symbols.ts";

const SYMBOLS = {
  // int open(const char *pathname, int flags, ...);
  open: { parameters: ["buffer", "i32"], result: "i32" },
  // int close(int fd);
  close: { parameters: ["i32"], result: "i32" },
  // ssize_t getdents64(int fd, void *dirp, size_t count);
  getdents64: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  // int getpeername(int sockfd, struct sockaddr *addr, socklen_t *addrlen);
  getpeername: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  // int getsockname(int sockfd, struct sockaddr *addr, socklen_t *addrlen);
  getsockname: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  // int getsockopt(int sockfd, int level, int optname, void *optval, socklen_t *optlen);
  getsockopt: { parameters: ["i32", "i32", "i32", "buffer", "buffer"], result: "i32" },
  // int setsockopt(int sockfd, int level, int optname, const void *optval, socklen_t optlen);
  setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
  // int ioctl(int fd, unsigned long op, ...);
  ioctl: { parameters: ["i32", "u64", "buffer"], result: "i32" },
  // int fcntl(int fd, int op, ...);
  fcntl: { parameters: ["i32", "i32", "i32"], result: "i32" },
  // int shutdown(int sockfd, int how);
  shutdown: { parameters: ["i32", "i32"], result: "i32" },
  // int poll(struct pollfd *fds, nfds_t nfds, int timeout);
  poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
  // int getrlimit(int resource, struct rlimit *rlim);
  getrlimit: { parameters: ["i32", "buffer"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;

/**
 * From <fcntl.h>, <sys/socket.h>, <linux/tcp.h>, <sys/resource.h> and <asm-generic/ioctls.h>. The values are
 * the same on x86_64 and aarch64.
 */
const F_DUPFD_CLOEXEC = 1030;
const STDERR = 2;
const SHUT_RDWR = 2;
const SOL_SOCKET = 1, SO_PEERCRED = 17, SO_ACCEPTCONN = 30, SO_PEEK_OFF = 42, SO_ATTACH_REUSEPORT_CBPF = 51;
const SOL_TCP = 6, TCP_INFO = 11;
/** From <linux/filter.h>: the instruction that returns a constant, and the sizes of the structs. */
const BPF_RET_K = 0x06, FPROG_SIZE = 16, FILTER_SIZE = 8;
const SIOCOUTQ = 0x5411n;
const RLIMIT_NOFILE = 7;
/** From <poll.h>: the event, the size of struct pollfd, and the offset of its revents. */
const POLLHUP = 0x10;
const POLLFD_SIZE = 8;
const REVENTS = 6;
/** sizeof(struct sockaddr_storage). */
const SOCKADDR_SIZE = 128;
/**
 * The size of struct tcp_info up to and including tcpi_bytes_received, and the offsets of tcpi_unacked,
 * tcpi_bytes_acked and tcpi_bytes_received.
 */
const TCP_INFO_SIZE = 136, UNACKED = 24, BYTES_ACKED = 120, BYTES_RECEIVED = 128;
/** The state in the first byte of tcp_info. */
const TCP_ESTABLISHED = 1;
/** The offsets of d_reclen and d_name in struct linux_dirent64. */
const RECLEN = 16, NAME = 19;
/** The value from which {@link Sockets.receivedOnUnix} counts down. */
const PEEK_START = 0x7fffffff;

/** The highest descriptor to try if they cannot be listed. */
const NUMBERS_MAX = 65_536;

/** The sockets of this process, by FFI: whatever the runtime's servers do not offer. */
export class Sockets implements Disposable {
  readonly #library: Deno.DynamicLibrary<typeof SYMBOLS>;
  readonly #entries = new Uint8Array(64 * 1024);
  readonly #address = new Uint8Array(SOCKADDR_SIZE);
  readonly #length = new Uint32Array(1);
  readonly #number = new Int32Array(1);
  readonly #info = new Uint8Array(TCP_INFO_SIZE);

  private constructor(library: Deno.DynamicLibrary<typeof SYMBOLS>) {
    this.#library = library;
  }

  /** Loads the first of the paths that works. @throws VirtxError `unavailable` if none does */
  static open(paths: readonly string[] = libcPaths()): Sockets {
    const reasons: string[] = [];
    for (const path of paths) {
      try {
        return new Sockets(Deno.dlopen(path, SYMBOLS));
      } catch (error) {
        reasons.push(error instanceof Error ? error.message : String(error));
      }
    }
    throw new VirtxError("unavailable", `Cannot load the C library: ${reasons.join("; ")}`);
  }

  [Symbol.dispose](): void {
    this.#library.close();
  }

  /** The number of descriptors that the process may have: the soft RLIMIT_NOFILE. */
  get descriptorLimit(): number {
    const limits = new BigUint64Array(2);
    if (this.#library.symbols.getrlimit(RLIMIT_NOFILE, limits) !== 0) return 1_024;
    return Number(limits[0]);
  }

  /**
   * All open descriptors, from /proc/self/fd. If no descriptor is left for reading that, all possible
   * numbers.
   */
  descriptors(): number[] {
    const { open, close, getdents64 } = this.#library.symbols;
    const directory = open(cString("/proc/self/fd"), O_RDONLY | O_CLOEXEC);
    if (directory < 0) {
      return Array.from({ length: Math.min(this.descriptorLimit, NUMBERS_MAX) }, (_, fd) => fd);
    }
    const found: number[] = [];
    try {
      const view = new DataView(this.#entries.buffer);
      for (;;) {
        const count = Number(getdents64(directory, this.#entries, BigInt(this.#entries.length)));
        if (count <= 0) return found;
        for (let at = 0; at < count; at += view.getUint16(at + RECLEN, true)) {
          const fd = this.#numberAt(at + NAME);
          if (fd !== undefined && fd !== directory) found.push(fd);
        }
      }
    } finally {
      close(directory);
    }
  }

  /** The descriptor that the next connection or file gets. -1 if there is none left. */
  nextDescriptor(): number {
    const { fcntl, close } = this.#library.symbols;
    const next = fcntl(STDERR, F_DUPFD_CLOEXEC, 0);
    if (next >= 0) close(next);
    return next;
  }

  /** The sockets that accept connections at this address. */
  listeners({ address, port }: SocketName): number[] {
    return this.descriptors().filter((fd) => {
      const local = this.#isListening(fd) ? this.local(fd) : undefined;
      return local?.address === address && local.port === port;
    });
  }

  /**
   * Has all new connections go to one of several listeners at the same address (SO_REUSEPORT). Without this,
   * the kernel distributes them.
   * @param fd any of them
   * @param index the place of the one among them, by age. If there is none, they are distributed again.
   */
  prefer(fd: number, index: number): void {
    // A struct sock_fprog, which has the number of instructions and their address, and then the only one.
    const program = new DataView(new ArrayBuffer(FPROG_SIZE + FILTER_SIZE));
    const start = Deno.UnsafePointer.value(Deno.UnsafePointer.of(program));
    program.setUint16(0, 1, true);
    program.setBigUint64(8, start + BigInt(FPROG_SIZE), true);
    program.setUint16(FPROG_SIZE, BPF_RET_K, true);
    program.setUint32(FPROG_SIZE + 4, index, true);
    this.#library.symbols.setsockopt(fd, SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, program, FPROG_SIZE);
  }

  /** The number of connections that a listener has not accepted yet. */
  waiting(fd: number): number {
    return this.#tcpInfo(fd)?.getUint32(UNACKED, true) ?? 0; // for a listener, this is its queue
  }

  /** The address of the other end, or undefined if this is not a connected socket. */
  peer(fd: number): SocketName | undefined {
    this.#length[0] = SOCKADDR_SIZE;
    if (this.#library.symbols.getpeername(fd, this.#address, this.#length) !== 0) return undefined;
    return readSocketName(this.#address, this.#length[0] ?? 0);
  }

  /** The address of this end, or undefined if this is not a socket. */
  local(fd: number): SocketName | undefined {
    this.#length[0] = SOCKADDR_SIZE;
    if (this.#library.symbols.getsockname(fd, this.#address, this.#length) !== 0) return undefined;
    return readSocketName(this.#address, this.#length[0] ?? 0);
  }

  /** The user of the process at the other end of a unix socket, or undefined if unknown. */
  user(fd: number): number | undefined {
    const credentials = new Uint32Array(3); // struct ucred: pid, uid, gid
    this.#length[0] = credentials.byteLength;
    const { getsockopt } = this.#library.symbols;
    return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, credentials, this.#length) === 0
      ? credentials[1]
      : undefined;
  }

  /** The number of bytes received over a TCP connection, or undefined if unknown. */
  receivedOnTcp(fd: number): number | undefined {
    return this.#tcpCount(fd, BYTES_RECEIVED);
  }

  /** Whether the other end has closed or reset a TCP connection. False if that is unknown. */
  hasEndedOnTcp(fd: number): boolean {
    return (this.#tcpInfo(fd)?.getUint8(0) ?? TCP_ESTABLISHED) !== TCP_ESTABLISHED;
  }

  /** Whether the other end has closed a unix connection. One that has only stopped sending has not. */
  hasEndedOnUnix(fd: number): boolean {
    const entry = new DataView(new ArrayBuffer(POLLFD_SIZE));
    entry.setInt32(0, fd, true);
    return this.#library.symbols.poll(entry, 1n, 0) === 1 && (entry.getUint16(REVENTS, true) & POLLHUP) !== 0;
  }

  /**
   * The number of bytes that the other end of a TCP connection has acknowledged. Undefined if it is not a TCP
   * connection.
   */
  takenOnTcp(fd: number): number | undefined {
    return this.#tcpCount(fd, BYTES_ACKED);
  }

  /**
   * The number of bytes that were read from a unix connection since the last call. Undefined at the first
   * call, and if it is unknown. The kernel does not count them, but the offset for peeking (SO_PEEK_OFF,
   * socket(7)) decreases by what is read. virtxd itself never peeks.
   */
  receivedOnUnix(fd: number): number | undefined {
    const { getsockopt, setsockopt } = this.#library.symbols;
    this.#length[0] = 4;
    if (getsockopt(fd, SOL_SOCKET, SO_PEEK_OFF, this.#number, this.#length) !== 0) return undefined;
    const left = this.#number[0] ?? -1;
    if (left !== PEEK_START) {
      this.#number[0] = PEEK_START;
      setsockopt(fd, SOL_SOCKET, SO_PEEK_OFF, this.#number, 4);
    }
    return left < 0 ? undefined : PEEK_START - left;
  }

  /**
   * The number of bytes that were sent but not yet taken (SIOCOUTQ): by the kernel at the other end, or for a
   * unix socket by the program there.
   */
  unsent(fd: number): number {
    return this.#library.symbols.ioctl(fd, SIOCOUTQ, this.#number) === 0 ? this.#number[0] ?? 0 : 0;
  }

  /**
   * Shuts a connection down in both directions. Its owner notices that and closes it.
   * @param peer the expected address of the other end. If it differs, the descriptor now belongs to another
   * connection, and nothing happens.
   */
  hangUp(fd: number, peer: SocketName): void {
    const { fcntl, shutdown, close } = this.#library.symbols;
    // A copy, because other code may close the original. If no descriptor is left for one, the original has
    // to do.
    const copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    const own = copy < 0 ? fd : copy;
    const found = this.peer(own);
    if (found?.address === peer.address && found.port === peer.port) shutdown(own, SHUT_RDWR);
    if (copy >= 0) close(copy);
  }

  /** Shuts a socket of any kind down in both directions. A listener then accepts no more connections. */
  end(fd: number): void {
    this.#library.symbols.shutdown(fd, SHUT_RDWR);
  }

  #isListening(fd: number): boolean {
    this.#length[0] = 4;
    const { getsockopt } = this.#library.symbols;
    return getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, this.#number, this.#length) === 0 &&
      this.#number[0] === 1;
  }

  #tcpCount(fd: number, at: number): number | undefined {
    const count = this.#tcpInfo(fd)?.getBigUint64(at, true);
    return count === undefined ? undefined : Number(count);
  }

  #tcpInfo(fd: number): DataView | undefined {
    this.#length[0] = TCP_INFO_SIZE;
    const { getsockopt } = this.#library.symbols;
    if (getsockopt(fd, SOL_TCP, TCP_INFO, this.#info, this.#length) !== 0) return undefined;
    if ((this.#length[0] ?? 0) < TCP_INFO_SIZE) return undefined;
    return new DataView(this.#info.buffer);
  }

  #numberAt(start: number): number | undefined {
    let number = 0;
    for (let at = start;; at++) {
      const byte = this.#entries[at] ?? 0;
      if (byte === 0) return number;
      if (byte < 0x30 || byte > 0x39) return undefined; // "." and ".."
      number = number * 10 + byte - 0x30;
    }
  }
}
