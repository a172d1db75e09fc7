// SPDX-License-Identifier: GPL-2.0-or-later
import { killTests } from "../lab/support/kill_tests.ts";
import { seedFor } from "../support/drawn_seed.ts";
import { IS_LONG } from "../support/walk_length.ts";

/** The short form kills around each decision, and at one of so many other steps. */
const STRIDE = 6;
const OFFSET = seedFor("the kill points") % STRIDE;

killTests((step) => IS_LONG || step % STRIDE === OFFSET);
