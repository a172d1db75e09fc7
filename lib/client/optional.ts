// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";

/** How long a command waits for what it only shows beside its result. Hosts wait 3 s for each other. */
export const ASIDE_MS = 5_000;

/** The answer, or undefined if the server does not give one, as the prototype. */
export async function ifAnswered<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof VirtxError) return undefined;
    throw error;
  }
}

/** The same, except that an internal error is thrown. */
export async function ifKnown<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof VirtxError && error.kind !== "internal") return undefined;
    throw error;
  }
}

/** Is told why something that a command shows is unknown. */
export type TellUnknown = (what: string, reason: string) => void;

/**
 * Passes a request on, and tells of its failure, so that the gap is not taken for "none". A server that lacks
 * the route has none, and a user who may not ask is shown none.
 */
export async function orTell<T>(
  request: Promise<T>,
  what: string,
  tell: TellUnknown | undefined,
): Promise<T> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof VirtxError && !["not_found", "unimplemented", "denied"].includes(error.kind)) {
      tell?.(what, error.message);
    }
    throw error;
  }
}
