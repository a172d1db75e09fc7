// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../model/error.ts";
import { errnoCode } from "./errno.ts";
import { IS_WINDOWS, starterNode } from "./platform.ts";

/**
 * The reasons of system errors, by the names of errno(3). They continue a message such as "Cannot read x".
 */
const WORDS: Readonly<Record<string, string>> = {
  EACCES: "Permission denied",
  EPERM: "Permission denied",
  ENOENT: "there is no such file",
  EEXIST: "it already exists",
  EISDIR: "it is a directory",
  ENOTDIR: "a part of the path is not a directory",
  ELOOP: "too many symbolic links",
  ENAMETOOLONG: "the name is too long",
  ENOSPC: "no space left on the device",
  EDQUOT: "the quota is used up",
  EROFS: "the file system is read-only",
  EIO: "the device has failed (input/output error)",
  EBADF: "it is closed",
  EMFILE: "too many files are open",
  ENFILE: "too many files are open on this machine",
  ENOMEM: "out of memory",
  ECONNREFUSED: "connection refused: nothing listens there",
  ECONNRESET: "the server hung up",
  EPIPE: "the server hung up",
  ETIMEDOUT: "no answer",
  EHOSTUNREACH: "there is no route to that host",
  EHOSTDOWN: "the host is down",
  ENETUNREACH: "there is no route to that network",
  EADDRINUSE: "another program uses the address",
  EADDRNOTAVAIL: "this host has no such address",
};

/** fetch reports numbers instead of names. They are asm-generic. */
const LINUX_NUMBERS: Readonly<Record<string, string>> = {
  2: "ENOENT",
  13: "EACCES",
  24: "EMFILE",
  32: "EPIPE",
  101: "ENETUNREACH",
  104: "ECONNRESET",
  110: "ETIMEDOUT",
  111: "ECONNREFUSED",
  112: "EHOSTDOWN",
  113: "EHOSTUNREACH",
};

/** From <sys/errno.h> of macOS. Winsock adds 10,000 to them. */
const BSD_NUMBERS: Readonly<Record<string, string>> = {
  2: "ENOENT",
  13: "EACCES",
  24: "EMFILE",
  32: "EPIPE",
  51: "ENETUNREACH",
  54: "ECONNRESET",
  60: "ETIMEDOUT",
  61: "ECONNREFUSED",
  64: "EHOSTDOWN",
  65: "EHOSTUNREACH",
};

function nameOfNumber(number: number): string | undefined {
  if (Deno.build.os === "linux") return LINUX_NUMBERS[number];
  return BSD_NUMBERS[IS_WINDOWS ? number - 10_000 : number];
}

/** What {@link reasonOf} says of servers that are asked in the wrong way. */
export const NO_HTTP = "it does not speak HTTP";
export const NO_TLS = "it does not speak TLS: try http://";
export const NOT_TRUSTED = "its certificate is not trusted";
export const OTHER_NAMES = "its certificate is for other names";
export const CA_AS_SERVER = `${NOT_TRUSTED}: it is that of a CA (CA:TRUE), not of a server`;
const UNKNOWN_NAME = "the name is not known (DNS)";
const HUNG_UP = "the server hung up";

/** Messages of fetch, node:https and node:tls about connections, matched against the innermost cause. */
const CONNECTIONS: readonly (readonly [RegExp, string])[] = [
  [
    /failed to lookup address|dns error|name or service not known|no such host is known|ENOTFOUND|EAI_AGAIN/i,
    UNKNOWN_NAME,
  ],
  [
    /InvalidContentType|corrupt message|wrong version number/i,
    NO_TLS,
  ],
  [
    /Handshake ?Failure|InsufficientSecurity|alert.*Protocol ?Version/i,
    "there is no common TLS version or cipher: enable TLS 1.3 on it, or TLS 1.2 with ECDHE and AES-GCM",
  ],
  [
    /Requests to port \d+ are blocked/,
    "HTTP clients do not connect to that port (Fetch standard, bad ports)",
  ],
  [/unsuccessful tunnel/, "the proxy refused the connection"],
  [/certificate not valid for name|NotValidForName/, OTHER_NAMES],
  [/CaUsedAsEndEntity/, CA_AS_SERVER],
  [/certificate (has )?expired/i, "its certificate has expired, or a clock is wrong"],
  [/invalid peer certificate: (\w+)|certificate signature failure|self-signed certificate/i, NOT_TRUSTED],
  [/unable to (verify the first|get (local )?issuer) certificate/i, NOT_TRUSTED],
  [
    /invalid HTTP version|invalid HTTP (status|header)|invalid content-length|InvalidChunkSize|Parse Error|status provided/i,
    NO_HTTP,
  ],
  [
    /connection closed before message completed|unexpected end of file|UnexpectedEof|end of file before message length|error reading a body/i,
    HUNG_UP,
  ],
];

/** The runtime's words for failures that another connection would only repeat. */
const LASTING = /certificate|redirect|proxy authentication/i;

/** Whether a connection has failed because of how the server or this host is set up. */
export function isLasting(error: unknown): boolean {
  const message = errorMessage(innermost(error));
  const [, said] = CONNECTIONS.find(([pattern]) => pattern.test(message)) ?? [];
  return said === undefined ? LASTING.test(message) : said !== UNKNOWN_NAME && said !== HUNG_UP;
}

/** The errno name behind an error of files, sockets or fetch, or undefined if there is none. */
export function systemCode(error: unknown): string | undefined {
  const code = errnoCode(error);
  if (code !== undefined) return code;
  for (let at = error; at instanceof Error; at = at.cause) {
    const number = /\(os error (\d+)\)/.exec(at.message)?.[1];
    if (number !== undefined) return nameOfNumber(Number(number));
  }
  return undefined;
}

/**
 * Why a system call or a request failed, in words: "no space left on the device". If there is no text for it
 * here, the system's own message is used. If the executable lacks a permission, the message does not mention
 * the runtime's flags, because users cannot set them.
 */
export function reasonOf(error: unknown): string {
  if (error instanceof Deno.errors.NotCapable) {
    if (starterNode()) return "this program may not read devices or system files";
    return "this program may only write below /vms, /run/virtxd and /var/lib/virtxd, and may not read devices or system files";
  }
  const words = WORDS[systemCode(error) ?? ""];
  if (words !== undefined) return words;
  const message = errorMessage(innermost(error));
  for (const [pattern, said] of CONNECTIONS) if (pattern.test(message)) return said;
  return message.replace(/^.*client error \(\w+\): /, "").replace(/ \(os error \d+\).*$/, "");
}

/** Whether fetch has failed before it had a connection. */
export function isConnectFailure(error: unknown): boolean {
  return error instanceof Error &&
    (error.message.includes("client error (Connect)") || isConnectFailure(error.cause));
}

function innermost(error: unknown): unknown {
  return error instanceof Error && error.cause instanceof Error ? innermost(error.cause) : error;
}
