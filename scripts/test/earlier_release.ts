// SPDX-License-Identifier: GPL-2.0-or-later
/** Builds the executable of the previous release, or of the given commit, unless it is cached. */
import { versionBefore } from "../../tests/long/support/version_before.ts";

await versionBefore(Deno.args[0]);
