// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `slow_server.ts DIRECTORY MOUNT_POINT DELAY_MS LOG` mounts a directory by FUSE, and delays each reply as a
 * network would. Requests overlap.
 *
 * Each request adds a line to the log: its depth, operation and path. The depth is one more than that of the
 * deepest request that was answered before it arrived, so it counts the requests in sequence.
 */
import { constants } from "node:os";
import { errnoCode } from "../../../lib/posix/errno.ts";
import { cString, O_RDWR } from "../../../lib/posix/symbols.ts";
import { FusePassthrough, OPERATIONS, words, WRITE_MAX_BYTES } from "./fuse_passthrough.ts";

/** FORGET, INTERRUPT and BATCH_FORGET. */
const UNANSWERED: readonly number[] = [2, 36, 42];
const HEADER_BYTES = 40;
/** The daemon's test root also has what a real host keeps on its own disk. That is not delayed. */
const SHARED = /^\/(ds|xml|lock|\.virtxd)(\/|$)/;
const POLLIN = 1;
const ERRNOS: Readonly<Record<string, number>> = constants.errno;

function serve(directory: string, mountPoint: string, delayMs: number, log: Deno.FsFile): void {
  const { open, mount, ppoll, read, write } = Deno.dlopen("libc.so.6", {
    open: { parameters: ["buffer", "i32"], result: "i32" },
    mount: { parameters: ["buffer", "buffer", "buffer", "u64", "buffer"], result: "i32" },
    ppoll: { parameters: ["buffer", "u64", "buffer", "pointer"], result: "i32" },
    read: { parameters: ["i32", "buffer", "usize"], result: "i32" },
    write: { parameters: ["i32", "buffer", "usize"], result: "i32" },
  }).symbols;
  const device = open(cString("/dev/fuse"), O_RDWR);
  const options = cString(`fd=${device},rootmode=40000,user_id=0,group_id=0,allow_other`);
  if (mount(cString("slow"), cString(mountPoint), cString("fuse"), 0n, options) !== 0) {
    throw new Error(`Cannot mount ${mountPoint}`);
  }
  const files = new FusePassthrough(directory);
  const request = Buffer.alloc(2 * WRITE_MAX_BYTES);
  const delayed: { readonly due: number; readonly depth: number; readonly reply: Buffer<ArrayBuffer> }[] = [];
  const send = (reply: Buffer<ArrayBuffer>): number => write(device, reply, BigInt(reply.length));
  const polled = Int32Array.of(device, POLLIN);
  const timeout = new BigInt64Array(2);
  const transfers = new Map<number, string>();
  let depth = 0;
  for (;;) {
    const [next] = delayed;
    // Timers only have milliseconds.
    timeout[1] = BigInt(Math.round(1e6 * (next ? Math.max(0, next.due - performance.now()) : 900)));
    if (ppoll(polled, 1n, timeout, null) <= 0) {
      if (next) send(next.reply);
      depth = delayed.shift()?.depth ?? depth;
      continue;
    }
    const length = read(device, request, BigInt(request.length));
    if (length < 0) return; // unmounted
    const due = performance.now() + delayMs;
    if (UNANSWERED.includes(request.readUInt32LE(4))) continue;
    const operation = OPERATIONS[request.readUInt32LE(4)];
    const node = request.readUInt32LE(16);
    let errno = operation ? 0 : constants.errno.ENOSYS;
    let body = Buffer.alloc(0);
    try {
      body = Buffer.concat(files.answer(operation ?? "", node, request.subarray(HEADER_BYTES, length)));
    } catch (error) {
      errno = ERRNOS[errnoCode(error) ?? ""] ?? constants.errno.EIO;
    }
    const reply = Buffer.concat([words(16 + body.length, -errno), request.subarray(8, 16), body]);
    // An NFS client does not close directories, and learns their end with the last entries.
    const isEnd = operation === "READDIR" && body.length === 0 && request.readUInt32LE(HEADER_BYTES + 8) > 0;
    const path = files.pathOf(node).slice(directory.length);
    const isShared = path === "" ? operation === "GETATTR" || operation === "STATFS" : SHARED.test(path);
    // It also reads ahead and gathers writes, where FUSE sends single pages.
    const isData = operation === "READ" || operation === "WRITE";
    const transfer = isData ? `${operation} ${request.readUInt32LE(HEADER_BYTES + 8) >>> 20}` : "";
    const isSameMiB = isData && transfers.get(node) === transfer;
    transfers.set(node, transfer);
    if (operation === undefined || operation === "RELEASEDIR" || isEnd || isSameMiB || !isShared) send(reply);
    else {
      delayed.push({ due, depth: depth + 1, reply });
      log.writeSync(Buffer.from(`${depth + 1} ${operation} ${path}\n`));
    }
  }
}

if (import.meta.main) {
  const [directory = "", mountPoint = "", delayMs, logPath = ""] = Deno.args;
  using log = Deno.openSync(logPath, { append: true, create: true });
  serve(directory, mountPoint, Number(delayMs), log);
}
