// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { mention, msg, safe } from "../model/message.ts";
import { type DeathProof, type HostLease, LOCKSPACE } from "../model/lease.ts";
import { DirectFiles } from "../posix/direct_file.ts";
import { errnoName } from "../posix/errno.ts";
import { monotonicS } from "../posix/monotonic.ts";
import { openLibc } from "../posix/open_libc.ts";
import { cString } from "../posix/symbols.ts";
import { awaitedLater } from "../std/background.ts";
import { delay } from "../std/delay.ts";
import { settlesWithin } from "../std/timeout.ts";
import { CallQueue } from "./call_queue.ts";
import type { EngineHost, LeaseEngine, LeaseFile, Place } from "./engine.ts";
import { sanlockStatus } from "./hold/sanlock_client.ts";
import { hostLeaseIn, revoked, SECTOR_BYTES } from "./leader_records.ts";
import {
  HOST_BYTES,
  hostIn,
  LOCKSPACE_BYTES,
  lockspaceStruct,
  placeIn,
  resourceStruct,
  stampIn,
} from "./sanlock_structs.ts";

const LIBRARY = "libsanlock_client.so.1";

/** Each of these waits for the daemon, so none runs on the main thread. All return 0 or more for success. */
function blocking<const P extends readonly Deno.NativeType[]>(...parameters: P) {
  return { parameters, result: "i32", nonblocking: true } as const;
}

/** From <sanlock_admin.h> and <sanlock_resource.h>. */
const SYMBOLS = {
  // (uint32_t flags, uint32_t *version, uint32_t *proto)
  sanlock_version: blocking("u32", "buffer", "buffer"),
  // (struct sanlk_lockspace **lss, int *lss_count, uint32_t flags)
  sanlock_get_lockspaces: blocking("buffer", "buffer", "u32"),
  // (struct sanlk_lockspace *ls, int max_hosts, uint32_t flags, uint32_t io_timeout)
  sanlock_write_lockspace: blocking("buffer", "i32", "u32", "u32"),
  // (struct sanlk_lockspace *ls, uint32_t flags, uint32_t io_timeout)
  sanlock_add_lockspace_timeout: blocking("buffer", "u32", "u32"),
  // (const char *ls_name, uint64_t host_id, struct sanlk_host **hss, int *hss_count, uint32_t flags)
  sanlock_get_hosts: blocking("buffer", "u64", "buffer", "buffer", "u32"),
  // (struct sanlk_resource *res, int max_hosts, int num_hosts, uint32_t flags)
  sanlock_write_resource: blocking("buffer", "i32", "i32", "u32"),
  // (struct sanlk_resource *res, uint32_t flags, struct sanlk_host **hss, int *hss_count)
  sanlock_read_resource_owners: blocking("buffer", "u32", "buffer", "buffer"),
  // (void); returns a socket
  sanlock_register: blocking(),
  // (int sock, int pid, uint32_t flags, int res_count, struct sanlk_resource *res_args[], struct
  // sanlk_options *opt)
  sanlock_acquire: blocking("i32", "i32", "u32", "i32", "buffer", "pointer"),
  // (int sock, int pid, uint32_t flags, int res_count, struct sanlk_resource *res_args[])
  sanlock_release: blocking("i32", "i32", "u32", "i32", "pointer"),
  // (int sock, int pid, uint32_t flags, int *res_count, char **res_state)
  sanlock_inquire: blocking("i32", "i32", "u32", "buffer", "buffer"),
  // const char *sanlock_strerror(int rv)
  sanlock_strerror: { parameters: ["i32"], result: "pointer" },
} as const satisfies Deno.ForeignLibraryInterface;

const LIBC = {
  free: { parameters: ["pointer"], result: "void" },
  close: { parameters: ["i32"], result: "i32" },
} as const satisfies Deno.ForeignLibraryInterface;

/** SANLK_ACQUIRE_OWNER_NOWAIT: do not wait for the death of a holder. SANLK_REL_ALL. */
const NO_WAIT = 8, RELEASE_ALL = 1;
/** Results are negative errnos, or from here down those of <sanlock_rv.h>. */
const OWN_RESULTS = -200;
const ENOENT = -2, ESRCH = -3, EAGAIN = -11, EACCES = -13, EBUSY = -16, EEXIST = -17, ECONNREFUSED = -111;
const HOST_ID_BUSY = -262;
/**
 * A process of this host has the lease or is releasing it; or SANLK_ACQUIRE_IDLIVE, _OWNED, _OTHER,
 * _OWNED_RETRY.
 */
const HELD: readonly number[] = [EEXIST, EAGAIN, -243, -244, -245, -247];
/** Version 3.9.0, as sanlock_version encodes it. */
const WITH_FIRE_TIMEOUT = 0x03090000;

/** How long to wait for an answer that the daemon has at hand, and for one that needs the storage. */
const QUESTION_MS = 15_000, STORAGE_MS = 30_000;
/** A sector that has taken longer to read is not written back: its host may have booted meanwhile. */
const FRESH_MS = 5_000;

/** The engine: this host's sanlock daemon, through its client library. It takes at most three threads. */
export class Sanlock implements LeaseEngine {
  readonly #library: Deno.DynamicLibrary<typeof SYMBOLS>["symbols"];
  readonly #libc = openLibc(LIBC).symbols;
  readonly #questions = new CallQueue("sanlock does not answer; systemctl status sanlock may show why");
  readonly #storage = new CallQueue("sanlock has waited too long for the storage");
  /** A join keeps the queue above for minutes. */
  readonly #sectors = new CallQueue("the storage of sanlock's lockspace does not answer");
  readonly #direct = new DirectFiles();

  /**
   * Loads the library. It is never unloaded, because a call may still hang in it.
   * @throws VirtxError unavailable: it is not installed
   */
  constructor() {
    try {
      this.#library = Deno.dlopen(LIBRARY, SYMBOLS).symbols;
    } catch (cause) {
      throw new VirtxError("unavailable", msg`${safe(LIBRARY)} cannot be loaded; install sanlock`, { cause });
    }
  }

  async hasFireTimeout(): Promise<boolean> {
    const version = new Uint32Array(1);
    const ask = () => this.#library.sanlock_version(0, version, new Uint32Array(1));
    this.#require(await this.#questions.run(QUESTION_MS, ask), "tell its version");
    return (version[0] ?? 0) >= WITH_FIRE_TIMEOUT;
  }

  async place(): Promise<Place | undefined> {
    const { result, items } = await this.#questions.run(
      QUESTION_MS,
      () => this.#array(LOCKSPACE_BYTES, (at, count) => this.#library.sanlock_get_lockspaces(at, count, 0)),
    );
    this.#require(result, "list its lockspaces");
    return items.map(placeIn).find((place) => place !== undefined);
  }

  async formatLockspace(path: string, ioTimeoutS: number): Promise<void> {
    const write = () => this.#library.sanlock_write_lockspace(lockspaceStruct(path, 0), 0, 0, ioTimeoutS);
    this.#require(await this.#storage.run(STORAGE_MS, write), "write", path);
  }

  async join(path: string, id: number, ioTimeoutS: number): Promise<void> {
    const add = () => this.#library.sanlock_add_lockspace_timeout(lockspaceStruct(path, id), 0, ioTimeoutS);
    const result = await this.#storage.always(add);
    if (result === HOST_ID_BUSY) {
      throw new VirtxError("unavailable", msg`another machine is in the lockspace with this host's id ${id}`);
    }
    if (result !== EEXIST) this.#require(result, "join", path);
  }

  async hosts(id = 0): Promise<readonly EngineHost[]> {
    const hosts = (await this.#hosts(id)).map(hostIn);
    if (!hosts.some(({ state }) => state === "unknown")) return hosts;
    // sanlock 5 judges its own host like any other, and so calls it unknown until its second renewal.
    const place = await this.place();
    const isThisHost = (host: EngineHost) => place?.phase === "joined" && host.id === place.id;
    return hosts.map((host) =>
      isThisHost(host) && host.state === "unknown" ? { ...host, state: "live" } : host
    );
  }

  /** The library only knows what the last renewal read before it wrote. The exact time takes the client. */
  async renewalAgeS(id: number, unlessWithinS: number): Promise<number | undefined> {
    const [own] = await this.#hosts(id);
    const ageOf = (stamp: number): number => Math.floor(monotonicS()) - stamp;
    if (own !== undefined && ageOf(stampIn(own)) <= unlessWithinS) return undefined;
    const stamp = (await sanlockStatus())?.renewedAtS;
    return stamp && ageOf(stamp);
  }

  async #hosts(id: number): Promise<readonly DataView[]> {
    const ask = (at: BigUint64Array<ArrayBuffer>, count: Int32Array<ArrayBuffer>) =>
      this.#library.sanlock_get_hosts(cString(LOCKSPACE), BigInt(id), at, count, 0);
    const { result, items } = await this.#questions.run(QUESTION_MS, () => this.#array(HOST_BYTES, ask));
    if (result === EAGAIN) return []; // it has joined, and not read the others yet
    this.#require(result, "list the hosts");
    return items;
  }

  async hostLeases(lockspace: string, firstId: number, lastId: number): Promise<readonly HostLease[]> {
    const count = lastId - firstId + 1;
    const read = () => this.#direct.read(lockspace, (firstId - 1) * SECTOR_BYTES, count * SECTOR_BYTES);
    const bytes = await this.#sectors.run(STORAGE_MS, read);
    return Array.from({ length: count }, (_, at) => hostLeaseIn(bytes.subarray(at * SECTOR_BYTES)))
      .filter((lease, at): lease is HostLease => lease?.id === firstId + at);
  }

  /** sanlock has no call for this: its daemon only releases the lease of its own host. */
  async revoke(lockspace: string, seen: HostLease, proof: DeathProof): Promise<boolean> {
    return await this.#sectors.run(STORAGE_MS, () => {
      const began = performance.now();
      return this.#direct.replace(lockspace, (seen.id - 1) * SECTOR_BYTES, SECTOR_BYTES, (sector) => {
        const now = hostLeaseIn(sector);
        const isSame = now?.generation === seen.generation && now.stamp === seen.stamp;
        return isSame && performance.now() - began < FRESH_MS ? revoked(sector, proof) : undefined;
      });
    });
  }

  async format(lease: LeaseFile): Promise<void> {
    const write = () => this.#library.sanlock_write_resource(resourceStruct(lease), 0, 0, 0);
    this.#require(await this.#storage.run(STORAGE_MS, write), "write", lease.path);
  }

  async owner(lease: LeaseFile): Promise<EngineHost | undefined> {
    const read = (at: BigUint64Array<ArrayBuffer>, count: Int32Array<ArrayBuffer>) =>
      this.#library.sanlock_read_resource_owners(resourceStruct(lease), 0, at, count);
    const { result, items } = await this.#storage.run(STORAGE_MS, () => this.#array(HOST_BYTES, read));
    this.#require(result, "read", lease.path);
    return items.map(hostIn)[0];
  }

  async acquire(leases: readonly LeaseFile[]): Promise<AsyncDisposable | undefined> {
    const release = (socket: number) => this.#storage.always(() => this.#release(socket));
    const socket = await this.#storage.run(STORAGE_MS, () => this.#acquire(leases), async (late) => {
      if (late >= 0) await release(late);
    });
    if (HELD.includes(socket)) return undefined;
    this.#require(socket, "take", leases.map(({ path }) => path).join('", "'));
    return {
      [Symbol.asyncDispose]: async () => void await settlesWithin(STORAGE_MS, awaitedLater(release(socket))),
    };
  }

  async heldBy(pid: number): Promise<number | undefined> {
    const count = new Int32Array(1);
    const ask = async () => {
      const state = new BigUint64Array(1);
      const result = await this.#library.sanlock_inquire(-1, pid, 0, count, state);
      this.#libc.free(Deno.UnsafePointer.create(state[0] ?? 0n));
      return result;
    };
    let result = await this.#questions.run(QUESTION_MS, ask);
    // sanlock does one thing at a time for a process, and libvirt may be taking or releasing its leases.
    for (let tries = 10; result === EBUSY && tries > 0; tries--) {
      await delay(200);
      result = await this.#questions.run(QUESTION_MS, ask);
    }
    if (result === ESRCH) return undefined;
    this.#require(result, `tell the leases of process ${pid}`);
    return count[0];
  }

  /** Returns the socket to which the leases are tied, or the result of the call that failed. */
  async #acquire(leases: readonly LeaseFile[]): Promise<number> {
    const socket = await this.#library.sanlock_register();
    if (socket < 0) return socket;
    // The structs follow their pointers in one buffer, so that the call keeps all of them alive.
    const structs = leases.map(resourceStruct);
    const bytes = new Uint8Array(structs.reduce((sum, { length }) => sum + 8 + length, 0));
    const address = BigInt(Deno.UnsafePointer.value(Deno.UnsafePointer.of(bytes)));
    let at = 8 * structs.length;
    for (const [index, struct] of structs.entries()) {
      new DataView(bytes.buffer).setBigUint64(8 * index, address + BigInt(at), true);
      bytes.set(struct, at);
      at += struct.length;
    }
    const result = await this.#library.sanlock_acquire(socket, -1, NO_WAIT, structs.length, bytes, null);
    if (result >= 0) return socket;
    this.#libc.close(socket);
    return result;
  }

  /** Closing the socket releases the leases, too, but later, and not while a child process has it. */
  async #release(socket: number): Promise<void> {
    await this.#library.sanlock_release(socket, -1, RELEASE_ALL, 0, null);
    this.#libc.close(socket);
  }

  /** Calls a function that allocates an array of structs, and copies these. */
  async #array(
    itemBytes: number,
    call: (at: BigUint64Array<ArrayBuffer>, count: Int32Array<ArrayBuffer>) => Promise<number>,
  ): Promise<{ readonly result: number; readonly items: readonly DataView[] }> {
    const [at, count] = [new BigUint64Array(1), new Int32Array(1)];
    const result = await call(at, count);
    const array = Deno.UnsafePointer.create(at[0] ?? 0n);
    const length = array === null || result < 0 ? 0 : count[0] ?? 0;
    const bytes = new Uint8Array(length * itemBytes);
    if (array !== null && length > 0) Deno.UnsafePointerView.copyInto(array, bytes);
    this.#libc.free(array);
    const items = Array.from(
      { length },
      (_, index) => new DataView(bytes.buffer, index * itemBytes, itemBytes),
    );
    return { result, items };
  }

  /** @param path the file that the call was about, if it was about one */
  #require(result: number, verb: string, path?: string): void {
    if (result >= 0) return;
    if (result === ECONNREFUSED || (result === ENOENT && path === undefined)) {
      const why = msg`sanlock does not run, or has left the lockspace; systemctl status sanlock may show why`;
      throw new VirtxError("unavailable", why, { retryAfterS: 10 });
    }
    const text = result <= OWN_RESULTS ? this.#library.sanlock_strerror(result) : null;
    const reason = text === null ? errnoName(-result) : Deno.UnsafePointerView.getCString(text);
    if (path === undefined) {
      throw new VirtxError("unavailable", msg`sanlock cannot ${safe(verb)} (${reason})`);
    }
    const hint = result === EACCES ? msg`; the group sanlock must have the same id on all hosts` : "";
    throw new VirtxError(
      "storage",
      msg`sanlock cannot ${safe(verb)} "${mention.path(path)}" (${reason})${hint}`,
    );
  }
}
