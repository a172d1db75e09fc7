// SPDX-License-Identifier: GPL-2.0-or-later
import { testImportParsers } from "../../../support/imports/properties.ts";

testImportParsers({ seed: 1, numRuns: 25 });
