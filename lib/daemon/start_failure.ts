// SPDX-License-Identifier: GPL-2.0-or-later
import { type ErrorKind, errorMessage, VirtxError } from "../model/error.ts";
import { errnoCode } from "../posix/errno.ts";

/** Why the daemon could not start, and what to do about it. */
export class StartFailure extends Error {
  override readonly name = "StartFailure";

  constructor(readonly kind: ErrorKind, message: string, readonly hint: string, cause?: unknown) {
    super(message, { cause });
  }
}

/** Runs a step of the start. Converts its expected errors to a {@link StartFailure} with this hint. */
export async function step<T>(hint: string, task: () => T | Promise<T>): Promise<T> {
  try {
    return await task();
  } catch (error) {
    if (error instanceof StartFailure) throw error;
    const kind = error instanceof VirtxError ? error.kind : systemFailure(error) ?? "internal";
    // A failed system call, as on a full disk or a stale mount, is no defect either.
    if (kind === "internal" && errnoCode(error) === undefined) throw error;
    throw new StartFailure(kind, errorMessage(error), hint, error);
  }
}

/**
 * Returns the kind of an error of the operating system that is caused by the host rather than by a defect.
 */
function systemFailure(error: unknown): ErrorKind | undefined {
  if (error instanceof Deno.errors.PermissionDenied || error instanceof Deno.errors.NotCapable) {
    return "denied";
  }
  return error instanceof Deno.errors.NotFound ? "unavailable" : undefined;
}
