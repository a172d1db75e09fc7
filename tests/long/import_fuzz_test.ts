// SPDX-License-Identifier: GPL-2.0-or-later
import { SEED } from "../support/drawn_seed.ts";
import { testImportParsers } from "../support/imports/properties.ts";
import { walkLength } from "../support/walk_length.ts";

testImportParsers({ numRuns: walkLength("VIRTX_TEST_RUNS", { short: 200, long: 2_000 }), seed: SEED });
