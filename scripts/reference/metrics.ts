// SPDX-License-Identifier: GPL-2.0-or-later
import { globSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { code, page, table } from "./markdown.ts";

const LIB = fileURLToPath(new URL("../../lib", import.meta.url));
const SCRAPED = /^# HELP (?<name>\w+) (?<help>.*)\n# TYPE \w+ (?<type>\w+)$/gm;
const DECLARED =
  /\.(?<type>gauge|total|counter|histogram)\(\s*"(?<name>virtxd_\w+)",\s*(?:"(?<help>.*?)",)?/g;

/**
 * @param scrape a host's /metrics. Metrics that it lacks, because they need leases or certificates, are
 * read from their declarations.
 */
export function metricsPage(scrape: string): string {
  const declared = globSync("**/*.ts", { cwd: LIB })
    .flatMap((path) => [...Deno.readTextFileSync(`${LIB}/${path}`).matchAll(DECLARED)]);
  const metrics = new Map(
    [...declared, ...scrape.matchAll(SCRAPED)].map(({ groups }) => [groups?.name ?? "", groups]),
  );
  const rows = [...metrics.keys()].sort().map((name) => {
    const { type = "", help } = metrics.get(name) ?? {};
    if (help === undefined) throw new Error(`The help of ${name} must be one string literal`);
    return [code(name), type === "total" ? "counter" : type, help];
  });
  return page("Prometheus metrics", [
    "Each host serves its own metrics and those of its VMs at `GET /metrics`, so scrape every host. " +
    "Metrics of a feature that a host does not use may be absent.",
    "`virtxd_vm_*` series have the labels `uuid` and `name`; those of disks and NICs also have `device`. " +
    "`virtxd_pool_*` series have `path`.",
    table(["Metric", "Type", "Description"], rows),
  ]);
}
