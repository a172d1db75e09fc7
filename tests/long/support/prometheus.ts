// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../../../scripts/command.ts";
import { downloadPackages } from "../../../scripts/packages.ts";
import { ROOT } from "../../../scripts/paths.ts";

/** The files that virtxd has for Prometheus and Grafana. */
export const ALERTS = `${ROOT}/lib/diagnostics/alerts.yml`,
  DASHBOARD = `${ROOT}/lib/diagnostics/dashboard.json`;

/** Unpacks Debian's Prometheus without installing it. Returns the directory of prometheus and promtool. */
export async function unpackPrometheus(directory: string): Promise<string> {
  // Debian 13 has promtool in a package of its own.
  const names = async () =>
    (await must(["apt-cache", "search", "--names-only", "^(prometheus|promtool)$"]))
      .match(/^\S+/gm) ?? ["prometheus"];
  for (const file of await downloadPackages(names, directory)) {
    await must(["dpkg-deb", "--extract", file, directory]);
  }
  return `${directory}/usr/bin`;
}
