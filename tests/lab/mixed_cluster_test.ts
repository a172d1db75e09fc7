// SPDX-License-Identifier: GPL-2.0-or-later
import { PREVIOUS_RELEASE } from "../long/support/version_before.ts";
import { sharesCluster } from "./support/mixed_cluster.ts";

const { version, commit } = PREVIOUS_RELEASE;

Deno.test(
  `${version} shares a secured cluster, and reads what this version writes`,
  (t) => sharesCluster(t, version, commit),
);
