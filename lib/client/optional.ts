// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";

/** How long a command waits for what it only shows beside its result. Hosts wait 3 s for each other. */
export const ASIDE_MS = 5_000;

/** The answer, or undefined if the server does not give one, as an earlier version or the prototype. */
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
