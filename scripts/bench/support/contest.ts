// SPDX-License-Identifier: GPL-2.0-or-later
import { cpuUsage } from "node:process";
import { fileURLToPath } from "node:url";
import type { BenchRow } from "../row.ts";
import type { Load } from "./http_load.ts";
import { percentile } from "./stall.ts";

/** The two sides take turns, so that other load on the machine affects both. */
const ROUNDS = 9;
const ROUND_MS = 400;

/** The results of one round, in requests per CPU second. */
interface Rates {
  readonly rate: number;
  readonly compared: number;
}

/** A request to a server in this process. */
export type Asked = Pick<Load, "server" | "path" | "reconnects">;

/** The two sides to compare. Both are served by this process, in turns. */
export interface Contest {
  readonly name: string;
  readonly comparedTo: string;
  readonly asked: Asked;
  readonly compared: Asked;
  readonly connections: number;
  readonly row: (rates: Rates) => Omit<BenchRow, "name" | "comparedTo">;
}

/** Measures both sides, and returns the row of the round with the median ratio. */
export async function hold(
  { name, comparedTo, asked, compared, connections, row }: Contest,
): Promise<BenchRow> {
  const rounds: Rates[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const comparedRate = await measure({ ...compared, connections });
    rounds.push({ rate: await measure({ ...asked, connections }), compared: comparedRate });
  }
  return { name, comparedTo, ...row(medianRound(rounds)) };
}

/**
 * Returns how many requests this process answers per second of its CPU time. Another process sends them. So
 * the figure hardly depends on other load on the machine.
 */
async function measure(load: Omit<Load, "durationMs">): Promise<number> {
  const before = cpuUsage();
  const answered = await sendLoad({ ...load, durationMs: ROUND_MS });
  const { user, system } = cpuUsage(before);
  return answered / ((user + system) / 1e6);
}

/** Has another process send requests. Returns how many were answered. */
export async function sendLoad(load: Load): Promise<number> {
  const script = fileURLToPath(new URL("http_load.ts", import.meta.url));
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--allow-all", script, JSON.stringify(load)],
    stderr: "inherit",
  }).output();
  if (!success) throw new Error(`The load on ${load.path} failed`);
  return Number(new TextDecoder().decode(stdout));
}

function medianRound(rounds: readonly Rates[]): Rates {
  const middle = percentile(rounds.map(({ rate, compared }) => rate / compared), 0.5);
  const round = rounds.find(({ rate, compared }) => rate / compared === middle);
  if (round === undefined) throw new RangeError("no rounds, no median");
  return round;
}

/** A row in requests per CPU second, with the minimum ratio to the other side. */
export function atLeast(least: number): Contest["row"] {
  return ({ rate: value, compared: comparedValue }) => {
    const ratio = value / comparedValue;
    return {
      value,
      unit: "requests/CPU s",
      comparedValue,
      ratio,
      target: `≥ ${least} ×`,
      ok: ratio >= least,
    };
  };
}

/** A row in CPU time per request, with the maximum ratio to the other side. */
export function atMost(most: number): Contest["row"] {
  return (rates) => {
    const { ratio, ...row } = inMs(rates);
    return { ...row, ratio, target: `≤ ${most} ×`, ok: ratio <= most };
  };
}

/** A row in CPU time per request. */
export function inMs({ rate, compared }: Rates) {
  return {
    value: 1000 / rate,
    unit: "CPU ms/request",
    comparedValue: 1000 / compared,
    ratio: compared / rate,
  };
}
