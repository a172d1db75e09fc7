// SPDX-License-Identifier: GPL-2.0-or-later
import { useJson } from "./answers.ts";

/** No entry has this VM, so the answer is short. */
const NO_VM = "00000000-0000-0000-0000-000000000000";

/**
 * Where the files go that a change replaces, as the end of a sentence about several: "go to the trash for 24
 * hours". Each host has its own setting.
 */
export function useFateOfFiles(host: string | undefined): string {
  const { value } = useJson("GET /trash", { query: { host, vm: NO_VM } });
  if (value === undefined) return "are removed";
  const { hours } = value;
  return hours > 0
    ? `go to the trash for ${hours} ${hours === 1 ? "hour" : "hours"}`
    : "are deleted permanently, since the trash is disabled";
}
