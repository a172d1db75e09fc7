// SPDX-License-Identifier: GPL-2.0-or-later
import { dateText } from "./dates.ts";

/** The forms in which the server writes a time into a message, all in UTC. In quotes, it is a name. */
const TIME = /(?<![\w"])(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?:Z| UTC)\b/g;

/** A message of the server with its times in the web UI's format, and in the browser's time zone. */
export function withLocalTimes(text: string): string {
  return text.replace(TIME, (found, day, time) => {
    const ms = Date.parse(`${day}T${time}Z`);
    return Number.isNaN(ms) ? found : dateText(ms);
  });
}
