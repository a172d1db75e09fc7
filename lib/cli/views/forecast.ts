// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolForecast } from "../../model/api.gen.ts";
import { DAY_MS } from "../../model/history.ts";
import { amount, counted } from "../output/human.ts";

/** "full in about 12 days (2027-01-12), at 4 GiB a day". */
export function forecastText(forecast: PoolForecast | undefined, now: number): string {
  if (forecast === undefined) return "needs three days of history";
  const { growth, full } = forecast;
  if (growth <= 0) return "not growing";
  const pace = `at ${amount(growth)} a day`;
  if (full === undefined) return `not full within a year, ${pace}`;
  const days = Math.round((full - now) / DAY_MS);
  const date = new Date(full).toISOString().slice(0, 10);
  return `${days < 1 ? "full within a day" : `full in about ${counted(days, "day")} (${date})`}, ${pace}`;
}
