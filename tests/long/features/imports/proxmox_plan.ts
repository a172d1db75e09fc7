// SPDX-License-Identifier: GPL-2.0-or-later
/** The commands that plan and run an import from the nodes of proxmox_nodes.ts. */
import assert from "node:assert/strict";
import type { CliHost } from "../../../lab/support/cli_host.ts";
import { NODE_URL } from "./proxmox_nodes.ts";

const COMMAND_MS = 15 * 60_000;

// With qemu64, the firmware for Secure Boot crashes on the odd size of memory that the lab gives to guests.
export const PLAN = `virtx import plan ${NODE_URL} &&
  sed -i 's/vmbr0:/& bridge=br0/; s/^defaults:/&\\n  cpu_model: maximum/' import-plan.yaml`;
export const RUN = "virtx import run import-plan.yaml --yes";

/** Runs a line, and requires that it succeeds or fails. Returns all its output in one line. */
export async function outputOf(desk: CliHost, line: string, succeeds: boolean): Promise<string> {
  const { code, stdout, stderr } = await desk.sh(line, COMMAND_MS);
  assert.equal(code === 0, succeeds, stdout + stderr);
  return (stdout + stderr).replace(/\s+/g, " ");
}
