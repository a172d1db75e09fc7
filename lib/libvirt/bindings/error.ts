// SPDX-License-Identifier: GPL-2.0-or-later
import { type LibvirtReason, VirtxError } from "../../model/error.ts";
import type { MessageLike } from "../../model/message.ts";
import { ErrorCode, ErrorDomain } from "./constants.ts";
import type { Libvirt } from "./ffi.ts";
import { borrowString } from "./memory.ts";

/**
 * How many seconds callers should wait before a retry if libvirt is away: the time until the next attempt to
 * reconnect.
 */
export const RETRY_AFTER_S = 5;

// struct _virError { int code; int domain; char *message; virErrorLevel level; … }: 80 bytes on LP64. Four
// fields are read.
const ERROR_SIZE = 80;
const DOMAIN_OFFSET = 4, MESSAGE_OFFSET = 8, LEVEL_OFFSET = 16;

/** Reads what a `virErrorPtr` points to. */
export function readError(error: Deno.PointerObject): LibvirtReason {
  const view = new Deno.UnsafePointerView(error);
  return {
    code: view.getInt32(),
    domain: view.getInt32(DOMAIN_OFFSET),
    level: view.getInt32(LEVEL_OFFSET),
    message: borrowString(view.getPointer(MESSAGE_OFFSET)) || "libvirt gave no reason",
  };
}

/**
 * Takes the error of the last failed call on this connection (virConnCopyLastError). It only belongs to that
 * call if nothing else has run on the connection since; {@link Connection} ensures that. libvirt also stores
 * errors per thread, but the thread that ran the call cannot be reached.
 */
export function takeConnectionError(libvirt: Libvirt, connection: Deno.PointerObject): LibvirtReason {
  const copy = new Uint8Array(ERROR_SIZE);
  const pointer = Deno.UnsafePointer.of(copy);
  if (pointer === null) throw new TypeError("An allocated buffer has no address");
  libvirt.virConnCopyLastError(connection, copy);
  try {
    return readError(pointer);
  } finally {
    libvirt.virResetError(copy);
    libvirt.virConnResetLastError(connection);
  }
}

/** Converts an error of libvirt. The message is libvirt's own; callers add what the call was about. */
export function libvirtFailure(reason: LibvirtReason): VirtxError {
  return new VirtxError(codeOf(reason.code), reason.message, { libvirt: reason });
}

/** Whether libvirt has tried to use a connection of its own that is closed. */
export function isClosedSocket({ code, domain }: LibvirtReason): boolean {
  return code === ErrorCode.internalError && domain === ErrorDomain.rpc;
}

/** The error that libvirt is not available at the moment. */
export function libvirtAway(message: MessageLike, libvirt?: LibvirtReason): VirtxError {
  return new VirtxError("libvirt_unavailable", message, {
    retryAfterS: RETRY_AFTER_S,
    ...(libvirt && { libvirt }),
  });
}

function codeOf(code: number): "no_such_vm" | "timeout" | "refused" {
  switch (code) {
    case ErrorCode.noDomain:
      return "no_such_vm";
    case ErrorCode.operationTimeout:
      return "timeout";
    default:
      return "refused";
  }
}
