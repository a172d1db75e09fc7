// SPDX-License-Identifier: GPL-2.0-or-later
import { testImportParsers } from "../support/imports/properties.ts";

testImportParsers({ numRuns: 2_000 });
