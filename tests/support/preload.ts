// SPDX-License-Identifier: GPL-2.0-or-later
/** The runner loads this before any test. */
import * as fc from "fast-check";
import { SEED } from "./drawn_seed.ts";

// So that a property test that names no seed has a fixed one too.
fc.configureGlobal({ seed: SEED });

// If a test and the disposal of its lab both fail, Deno prints neither error. It does print a cause.
Object.defineProperty(SuppressedError.prototype, "cause", {
  get(this: SuppressedError) {
    return new Error(`${Deno.inspect(this.suppressed)}\nAnd during disposal: ${Deno.inspect(this.error)}`);
  },
});
