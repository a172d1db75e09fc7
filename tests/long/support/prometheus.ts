// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../../../scripts/command.ts";
import { downloadPackages } from "../../../scripts/packages.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { TempDir } from "../../support/temp_dir.ts";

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

/** The path of promtool, which is kept for the next time. */
export async function promtool(): Promise<string> {
  const path = `${ROOT}/.lab/cache/promtool`;
  if (await Deno.stat(path).then(() => true, () => false)) return path;
  await using dir = await TempDir.create();
  await must(["install", "-D", `${await unpackPrometheus(dir.path)}/promtool`, `${path}.new`]);
  await Deno.rename(`${path}.new`, path);
  return path;
}
