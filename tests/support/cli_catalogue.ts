// SPDX-License-Identifier: GPL-2.0-or-later
import { catalogueOf } from "../../lib/cli/commands/catalogue.ts";
import type { Catalogue } from "../../lib/cli/core/command.ts";
import { CLI_FEATURES } from "../../lib/features/cli.ts";

/** All commands, as the executable has them. */
export const CATALOGUE: Catalogue = catalogueOf(CLI_FEATURES);
