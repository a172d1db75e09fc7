// SPDX-License-Identifier: GPL-2.0-or-later
/** The runner loads this before any test, so that a property test that names no seed has a fixed one too. */
import fc from "fast-check";
import { SEED } from "./drawn_seed.ts";

fc.configureGlobal({ seed: SEED });
