// SPDX-License-Identifier: GPL-2.0-or-later
/** Changes to the kernel's ARP, IPv6 neighbour and bridge forwarding tables, by rtnetlink(7). */
import { VirtxError } from "../model/error.ts";
import { openLibc } from "./open_libc.ts";
import { cString, O_CLOEXEC } from "./symbols.ts";

const SYMBOLS = {
  socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
  bind: { parameters: ["i32", "buffer", "u32"], result: "i32" },
  setsockopt: { parameters: ["i32", "i32", "i32", "buffer", "u32"], result: "i32" },
  poll: { parameters: ["buffer", "u64", "i32"], result: "i32" },
  recv: { parameters: ["i32", "buffer", "usize", "i32"], result: "isize" },
  close: { parameters: ["i32"], result: "i32" },
  inet_pton: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  if_indextoname: { parameters: ["u32", "buffer"], result: "pointer" },
} as const satisfies Deno.ForeignLibraryInterface;

/** From <sys/socket.h> and <poll.h>. */
const AF_INET = 2;
const AF_BRIDGE = 7;
const AF_INET6 = 10;
const AF_NETLINK = 16;
const SOCK_RAW = 3;
const SOL_SOCKET = 1;
const SO_ATTACH_FILTER = 26;
const MSG_DONTWAIT = 0x40;
const POLLIN = 1;
/** From <linux/rtnetlink.h> and <linux/neighbour.h>. */
const NETLINK_ROUTE = 0;
const RTMGRP_NEIGH = 4;
const RTM_NEWNEIGH = 28;
const NDA_DST = 1;
const NDA_LLADDR = 2;
const NDA_MASTER = 9;
/** Offsets in a message: struct nlmsghdr, struct ndmsg, and then the attributes. */
const TYPE_AT = 4;
const FAMILY_AT = 16;
const DEVICE_AT = 20;
const ATTRIBUTES_AT = 28;
const ATTRIBUTE_HEAD = 4;
const MESSAGE_MAX = 1024;
const IF_NAMESIZE = 16;

/** Classic BPF, from <linux/filter.h>. */
type Instruction = readonly [code: number, skipIfTrue: number, skipIfFalse: number, operand: number];
const LOAD = 0x00;
const LOAD_INDEX = 0x01;
const COPY_TO_INDEX = 0x07;
const RETURN = 0x06;
const IF_EQUAL = 0x15;
const LOAD_WORD = 0x20;
const LOAD_INDEXED_WORD = 0x40;
/** SKF_AD_OFF + SKF_AD_NLATTR: loading from there finds an attribute. */
const FIND_ATTRIBUTE = 0xfffff00c;

/** `lost`: the kernel has dropped changes that were not read in time. */
export type NeighbourChange =
  | { readonly kind: "address"; readonly device: string; readonly mac: string }
  | { readonly kind: "port"; readonly bridge: string; readonly port: string }
  | { readonly kind: "lost" };

/**
 * Records each MAC address that an IP address resolves to, and each bridge port at which a MAC address is
 * learned. Unlike polling, it also sees a change that is undone at once. It needs no privileges.
 */
export class NeighbourWatch implements Disposable {
  readonly #libc = openLibc(SYMBOLS);
  readonly #socket = this.#libc.symbols.socket(AF_NETLINK, SOCK_RAW | O_CLOEXEC, NETLINK_ROUTE);
  readonly #poll = new Int32Array([this.#socket, POLLIN]);
  readonly #address: Uint8Array<ArrayBuffer>;
  readonly #mac: Uint8Array<ArrayBuffer>;
  #isClosed = false;

  /** @throws VirtxError unavailable */
  constructor(address: string, mac: string) {
    const { inet_pton, setsockopt, bind } = this.#libc.symbols;
    const isIpv6 = address.includes(":");
    this.#address = new Uint8Array(isIpv6 ? 16 : 4);
    const isAddress = inet_pton(isIpv6 ? AF_INET6 : AF_INET, cString(address), this.#address) === 1;
    this.#mac = Uint8Array.fromHex(mac.replaceAll(":", ""));
    // Without a filter, a large network's other changes could overflow the socket.
    const filter = assemble([
      ...acceptIfEndsLike(NDA_DST, this.#address),
      ...acceptIfEndsLike(NDA_LLADDR, this.#mac),
      [RETURN, 0, 0, 0],
    ]);
    const program = new BigUint64Array([
      BigInt(filter.byteLength / 8),
      Deno.UnsafePointer.value(Deno.UnsafePointer.of(filter)),
    ]);
    const groups = new Uint32Array([AF_NETLINK, 0, RTMGRP_NEIGH]); // struct sockaddr_nl
    const isOpen = isAddress &&
      setsockopt(this.#socket, SOL_SOCKET, SO_ATTACH_FILTER, program, program.byteLength) === 0 &&
      bind(this.#socket, groups, groups.byteLength) === 0;
    filter.fill(0); // only the pointer refers to it, so this keeps it alive until here
    if (isOpen) return;
    this[Symbol.dispose]();
    throw new VirtxError("unavailable", `Cannot watch the neighbour table for ${address}`);
  }

  /** The changes since the last call. It never waits. */
  *changes(): Generator<NeighbourChange> {
    while (!this.#isClosed && this.#libc.symbols.poll(this.#poll, 1n, 0) !== 0) {
      const message = new Uint8Array(MESSAGE_MAX);
      const length = Number(
        this.#libc.symbols.recv(this.#socket, message, BigInt(MESSAGE_MAX), MSG_DONTWAIT),
      );
      if (length < ATTRIBUTES_AT) return yield { kind: "lost" };
      const change = this.#parse(message.subarray(0, length));
      if (change) yield change;
    }
  }

  [Symbol.dispose](): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#libc.symbols.close(this.#socket);
    this.#libc.close();
  }

  #parse(message: Uint8Array): NeighbourChange | undefined {
    const view = new DataView(message.buffer);
    const attributes = attributesOf(message);
    const mac = attributes.get(NDA_LLADDR)?.toHex();
    if (view.getUint16(TYPE_AT, true) !== RTM_NEWNEIGH || mac === undefined) return undefined;
    const device = this.#nameOf(view.getUint32(DEVICE_AT, true));
    if (message[FAMILY_AT] !== AF_BRIDGE) {
      if (attributes.get(NDA_DST)?.toHex() !== this.#address.toHex()) return undefined;
      return { kind: "address", device, mac: mac.replace(/..(?!$)/g, "$&:") };
    }
    const master = attributes.get(NDA_MASTER);
    if (master === undefined || mac !== this.#mac.toHex()) return undefined;
    return { kind: "port", bridge: this.#nameOf(view.getUint32(master.byteOffset, true)), port: device };
  }

  /** Empty if the device is gone. */
  #nameOf(index: number): string {
    const name = new Uint8Array(IF_NAMESIZE);
    this.#libc.symbols.if_indextoname(index, name);
    return new TextDecoder().decode(name.subarray(0, name.indexOf(0)));
  }
}

function attributesOf(message: Uint8Array): ReadonlyMap<number, Uint8Array> {
  const view = new DataView(message.buffer);
  const attributes = new Map<number, Uint8Array>();
  for (let at = ATTRIBUTES_AT; at + ATTRIBUTE_HEAD <= message.length;) {
    const length = Math.max(ATTRIBUTE_HEAD, view.getUint16(at, true));
    attributes.set(view.getUint16(at + 2, true), message.subarray(at + ATTRIBUTE_HEAD, at + length));
    at += 4 * Math.ceil(length / 4);
  }
  return attributes;
}

/** Accepts a message if one of its attributes has the last four bytes of a value. */
function acceptIfEndsLike(attribute: number, value: Uint8Array): readonly Instruction[] {
  const tailAt = value.length - 4;
  return [
    [LOAD, 0, 0, ATTRIBUTES_AT],
    [LOAD_INDEX, 0, 0, attribute],
    [LOAD_WORD, 0, 0, FIND_ATTRIBUTE],
    [IF_EQUAL, 4, 0, 0],
    [COPY_TO_INDEX, 0, 0, 0],
    [LOAD_INDEXED_WORD, 0, 0, ATTRIBUTE_HEAD + tailAt],
    [IF_EQUAL, 0, 1, new DataView(value.buffer).getUint32(tailAt)],
    [RETURN, 0, 0, MESSAGE_MAX],
  ];
}

/** An array of struct sock_filter. */
function assemble(program: readonly Instruction[]): Uint32Array<ArrayBuffer> {
  return new Uint32Array(
    program.flatMap(([code, ifTrue, ifFalse, operand]) => [code | ifTrue << 16 | ifFalse << 24, operand]),
  );
}
