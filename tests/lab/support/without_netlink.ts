// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `without_netlink.ts PROGRAM ARG…` becomes a program that cannot watch the machine's network interfaces.
 *
 * Chromium aborts all its requests with ERR_NETWORK_CHANGED whenever an interface gains or loses an address,
 * as it does when any other lab starts or ends. It has no switch for that, but works without the socket.
 */
const SYS_SOCKET = Deno.build.arch === "x86_64" ? 41 : 198;
const AF_NETLINK = 16;
const NETLINK_ROUTE = 0;
const EAFNOSUPPORT = 97;
const PR_SET_SECCOMP = 22;
const PR_SET_NO_NEW_PRIVS = 38;
const SECCOMP_MODE_FILTER = 2n;
const F_SETFD = 2;
/** Playwright talks to the browser through these. */
const PIPES = [3, 4];

/** Classic BPF over struct seccomp_data; see seccomp(2). */
const load = (offset: number) => [0x20, offset];
const skipUnless = (value: number, count: number) => [0x15 | count << 24, value];
const answer = (action: number) => [0x06, action];
const filter = new Uint32Array([
  ...load(0), // the number of the call
  ...skipUnless(SYS_SOCKET, 5),
  ...load(16), // its first argument
  ...skipUnless(AF_NETLINK, 3),
  ...load(32), // its third
  ...skipUnless(NETLINK_ROUTE, 1),
  ...answer(0x0005_0000 | EAFNOSUPPORT), // SECCOMP_RET_ERRNO
  ...answer(0x7fff_0000), // SECCOMP_RET_ALLOW
]);

const { prctl, fcntl, execv } = Deno.dlopen("libc.so.6", {
  prctl: { parameters: ["i32", "u64", "u64", "u64", "u64"], result: "i32" },
  fcntl: { parameters: ["i32", "i32", "i32"], result: "i32" },
  execv: { parameters: ["buffer", "buffer"], result: "i32" },
}).symbols;
const addressOf = (data: BufferSource): bigint => Deno.UnsafePointer.value(Deno.UnsafePointer.of(data));

const program = new BigUint64Array([BigInt(filter.length / 2), addressOf(filter)]);
const isFiltered = prctl(PR_SET_NO_NEW_PRIVS, 1n, 0n, 0n, 0n) === 0 &&
  prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, addressOf(program), 0n, 0n) === 0;
if (!isFiltered) throw new Error("the kernel refuses the seccomp filter");
for (const pipe of PIPES) fcntl(pipe, F_SETFD, 0);
const args = Deno.args.map((arg) => new TextEncoder().encode(`${arg}\0`));
execv(args[0] ?? null, new BigUint64Array([...args.map(addressOf), 0n]));
throw new Error(`cannot run ${Deno.args[0]}`);
