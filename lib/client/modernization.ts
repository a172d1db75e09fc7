// SPDX-License-Identifier: GPL-2.0-or-later
import type { Modernization } from "../model/modernization.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** Asks what a VM needs to be up to date. Changes nothing. */
export async function previewModernization(server: Server, vm: string): Promise<Modernization> {
  return readModernization((await server.request("POST", `/vms/${vm}/modernize?dry_run=true`)).body);
}

/** Reads the answer of VmModernize, or the result of its operation. */
export function readModernization(body: unknown): Modernization {
  const told = fieldsOf(body, "the modernization");
  return {
    steps: told.list("steps").map((step) => ({ name: step.text("name"), what: step.text("what") })),
    obstacles: told.texts("obstacles"),
    warnings: told.texts("warnings"),
  };
}
