// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { parseIfJson } from "../../../std/json.ts";
import type { Connection } from "./connection.ts";

export type Monitors = Pick<Connection, "command">;

const QUOTED_LENGTH = 200;
/** The keys are like "ceph version 18.2.7 (COMMIT) reef (stable)". */
const Versions = z.object({ mon: z.record(z.string(), z.unknown()) });

/** Sends a command to the monitors. Returns their answer parsed, or as text if it is not JSON. */
export async function ask(monitors: Monitors, command: Readonly<Record<string, string>>): Promise<unknown> {
  const text = await monitors.command(JSON.stringify({ ...command, format: "json" }));
  // A bare nan or inf, as C++ prints it, must cost only its own field.
  return parseIfJson(text) ?? parseIfJson(text.replaceAll(/": ?-?(nan|inf)\b/g, '":null')) ?? text;
}

/** The message for a part of an answer that cannot be parsed, with the version of the monitors. */
export async function unreadable(monitors: Monitors, command: string, part: unknown): Promise<string> {
  const told = await ask(monitors, { prefix: "versions" }).catch(() => undefined);
  const names = Object.keys(Versions.safeParse(told).data?.mon ?? {});
  const version = names.map((name) => /\d\S+/.exec(name)?.[0] ?? name).join(", ") || "unknown";
  const quote = JSON.stringify(part ?? null);
  return `cannot parse the answer of ceph ${command} (version ${version}): ` +
    (quote.length > QUOTED_LENGTH ? `${quote.slice(0, QUOTED_LENGTH)}…` : quote);
}
