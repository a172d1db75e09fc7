// SPDX-License-Identifier: GPL-2.0-or-later
import { type ErrorCode, type ErrorKind, kindOfCode } from "./error_codes.ts";
import {
  Message,
  messageAt,
  type MessageFields,
  type MessageLike,
  msg,
  safe,
  withFields,
} from "./message.ts";

export type { ErrorCode, ErrorKind };

/** One broken rule: the field's path in the request (`vmdef.disks[0].path`) and the rule in words. */
export interface FieldIssue {
  readonly field: string;
  readonly message: string;
  readonly message_fields?: MessageFields | undefined;
}

/** An issue that keeps the fields of its message. */
export function fieldIssue(field: string, message: MessageLike): FieldIssue {
  return { field, ...withFields("message", message) };
}

/** An obstacle without its code, as the API has it. */
export function plainIssue(issue: FieldIssue): FieldIssue {
  return fieldIssue(issue.field, messageAt(issue, "message"));
}

/** Applies `safe` to the issues of a check that knows only the request and its VM. */
export function safeIssues(issues: readonly FieldIssue[]): FieldIssue[] {
  return issues.map((issue) => fieldIssue(issue.field, safe(messageAt(issue, "message"))));
}

/** libvirt's own error (struct _virError): numeric code, domain (subsystem), level and message. */
export interface LibvirtReason {
  readonly code: number;
  readonly domain: number;
  readonly level: number;
  readonly message: string;
}

/** What a {@link VirtxError} may carry in addition to its code and message. */
export interface ErrorDetails {
  readonly cause?: unknown;
  /** The fields at fault, for kind `invalid`. */
  readonly issues?: readonly FieldIssue[];
  readonly libvirt?: LibvirtReason;
  /**
   * After how many seconds a retry may succeed (RFC 9110 §10.2.3). For the kinds `unavailable` and
   * `too_many_requests`.
   */
  readonly retryAfterS?: number;
}

/**
 * The only error that virtxd throws on purpose. Its message says what failed and why, and names what is
 * affected.
 */
export class VirtxError extends Error {
  override readonly name = "VirtxError";
  readonly code: ErrorCode;
  /** Follows from the code. */
  readonly kind: ErrorKind;
  readonly issues: readonly FieldIssue[];
  readonly libvirt: LibvirtReason | undefined;
  readonly retryAfterS: number | undefined;
  readonly #detail: Message;

  /** @param code as specific as callers need it; a kind if they need no more */
  constructor(code: ErrorCode, message: MessageLike, details: ErrorDetails = {}) {
    const detail = typeof message === "string" ? inheriting(message, details.cause) : message;
    super(detail.text, details.cause === undefined ? undefined : { cause: details.cause });
    this.#detail = detail;
    this.code = code;
    this.kind = kindOfCode(code);
    this.issues = details.issues ?? [];
    this.libvirt = details.libvirt;
    this.retryAfterS = details.retryAfterS;
  }

  /** The message with its subjects and commands. */
  get detail(): Message {
    return this.#detail;
  }

  /** Whether it is a fault of this virtxd, not one that another host or the operating system reported. */
  get isDefect(): boolean {
    return this.kind === "internal" && !(this.cause instanceof VirtxError && !this.cause.isDefect);
  }

  /** Adds context to the message of a failure. Its code, fields, issues and reason stay the same. */
  static wrap(error: unknown, message: MessageLike): VirtxError {
    if (!(error instanceof VirtxError)) {
      return new VirtxError("internal", msg`${message}: ${errorMessage(error)}`, { cause: error });
    }
    return new VirtxError(error.code, msg`${message}: ${error.detail}`, {
      cause: error,
      issues: error.issues,
      ...(error.libvirt && { libvirt: error.libvirt }),
      ...(error.retryAfterS !== undefined && { retryAfterS: error.retryAfterS }),
    });
  }
}

/** A plain text that repeats the message of its cause keeps the fields of that. */
function inheriting(text: string, cause: unknown): Message {
  if (!(cause instanceof VirtxError) || cause.detail.fields === undefined) return new Message(text);
  const start = text.indexOf(cause.message);
  if (start < 0) return new Message(text);
  return msg`${text.slice(0, start)}${cause.detail}${text.slice(start + cause.message.length)}`;
}

/** Whether the error says that some data, such as the answer of another host, is not valid. */
export function isInvalid(error: unknown): boolean {
  return error instanceof VirtxError && error.kind === "invalid";
}

/** Whether the error says that a VM, a host or another thing does not exist, or no longer exists. */
export function isNotFound(error: unknown): error is VirtxError {
  return error instanceof VirtxError && error.kind === "not_found";
}

/** Whether something did not answer, such as a host or libvirt, so that another attempt may succeed. */
export function isAway(error: unknown): boolean {
  return error instanceof VirtxError && ["unavailable", "unreachable", "timeout"].includes(error.kind);
}

/** Whether the shared storage or a pool does not answer. */
export function isHung(error: unknown): boolean {
  return error instanceof VirtxError && error.code === "storage_unavailable";
}

/** The message of anything that was thrown. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Like {@link errorMessage}, but with its subjects and commands. Use it to embed an error in a message. */
export function errorDetail(error: unknown): Message {
  return error instanceof VirtxError ? error.detail : new Message(errorMessage(error));
}

/** For a `catch`: turns errors of these kinds into undefined, and throws all others. */
export function ignoring(...kinds: readonly ErrorKind[]): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof VirtxError) || !kinds.includes(error.kind)) throw error;
  };
}

/** Returns the answer, or the error with which it was refused. Throws if the service is away. */
export async function orRefusal<T>(answer: Promise<T>): Promise<T | VirtxError> {
  try {
    return await answer;
  } catch (error) {
    if (!(error instanceof VirtxError) || isAway(error)) throw error;
    return error;
  }
}

/** Like {@link orRefusal}, but it also returns the error of a service that is away. */
export function orFailure<T>(answer: Promise<T>): Promise<T | VirtxError> {
  return answer.catch((error) => error instanceof VirtxError ? error : Promise.reject(error));
}

export function isNoSpace(error: unknown): error is VirtxError {
  return error instanceof VirtxError && error.code === "no_space";
}
