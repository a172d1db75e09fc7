// SPDX-License-Identifier: GPL-2.0-or-later
import { byFigure, type Samples, type VmUsage } from "../model/usage.ts";
import type { Shape } from "../std/fields.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

const NUMBERS: Shape<readonly number[]> = {
  expected: "a list of numbers",
  read: (value) => Array.isArray(value) && value.every(Number.isFinite) ? value : undefined,
};
const NUMBERS_WITH_GAPS: Shape<readonly (number | null)[]> = {
  expected: "a list of numbers and nulls",
  read: (value) =>
    Array.isArray(value) && value.every((one) => one === null || Number.isFinite(one)) ? value : undefined,
};

/** What the guests of a host use now, each with up to `history` samples of its CPU. */
export async function guestsUsage(
  server: Server,
  host: string,
  history: number,
): Promise<readonly VmUsage[]> {
  const { body } = await server.request("GET", `/hosts/${host}/figures?history=${history}`);
  return fieldsOf(body, "the metrics of a host").list("items").map((item) => ({
    uuid: item.text("uuid"),
    ...byFigure((figure) => item.number(figure)),
    cpuhistory: item.get("cpuhistory", NUMBERS),
  }));
}

/** The last hour of a VM. */
export async function vmSamples(server: Server, vm: string): Promise<Samples> {
  const fields = fieldsOf((await server.request("GET", `/vms/${vm}/samples`)).body, "the samples of a VM");
  return { ts: fields.get("ts", NUMBERS), ...byFigure((figure) => fields.get(figure, NUMBERS_WITH_GAPS)) };
}
