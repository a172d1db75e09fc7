// SPDX-License-Identifier: GPL-2.0-or-later
import { SEED } from "../support/drawn_seed.ts";
import { testImportParsers } from "../support/imports/properties.ts";

testImportParsers({ numRuns: 2_000, seed: SEED });
