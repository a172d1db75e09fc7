// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "../../../tests/lab/support/cli_host.ts";
import { shellJobs, type TimedJobs } from "./turns.ts";

/** The life of a VM that is never started, by the CLI. */
export function everydayCommands(desk: CliHost): TimedJobs {
  return shellJobs((line) => desk.must(line), {
    "CLI create": "virtx vm create --name cli@ --cpu-model maximum --memory 64MiB --disk size=1GiB",
    "CLI get": "virtx vm get cli@",
    "CLI snapshot": "virtx snapshot create cli@ a",
    "CLI snapshot delete": "virtx snapshot delete cli@ a --yes",
    "CLI delete": "virtx vm delete cli@ --storage --yes",
  });
}
