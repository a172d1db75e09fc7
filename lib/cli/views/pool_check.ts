// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolCheck } from "../../model/api.gen.ts";
import type { Style } from "../output/colours.ts";
import type { View } from "../output/printer.ts";

/** The verdict of a host on the pool at a path. */
export type PoolVerdict = PoolCheck["hosts"][number] & { readonly path: string };

/** What `storage check` and `storage add` print. */
export const VERDICT_VIEW: View<PoolVerdict> = {
  name: ({ name }) => name,
  columns: [
    { heading: "POOL", text: ({ path }) => path },
    { heading: "HOST", text: ({ name }) => name },
    { heading: "VERDICT", text: ({ verdict }) => verdict, style: verdictStyle },
    { heading: "WRITE", text: ({ latency }) => latency === undefined ? "-" : `${latency}ms`, right: true },
    {
      heading: "WHY",
      text: ({ problems, warnings }) =>
        [...problems, ...warnings.map(({ message }) => message)].join(". ") || "-",
      minWidth: 12,
      wraps: true,
    },
  ],
  record: ({ path, host, name, verdict, latency, problems, warnings }) => ({
    path,
    host: name,
    uuid: host,
    verdict,
    latency: latency ?? null,
    problems,
    warnings,
  }),
};

function verdictStyle({ verdict, warnings }: PoolVerdict): Style {
  if (verdict === "failed") return "red";
  return verdict === "ok" && warnings.length === 0 ? "green" : "yellow";
}
