// SPDX-License-Identifier: GPL-2.0-or-later
/** The newest recording has every format. tests/long/stored_data_test.ts opens the older ones. */
import { recordedReleases } from "../support/releases/recordings.ts";
import { opensStoredData } from "./support/stored_data.ts";

const RELEASE = recordedReleases().at(-1) ?? "";

Deno.test(`what ${RELEASE} has stored opens whole`, (t) => opensStoredData(t, RELEASE));
