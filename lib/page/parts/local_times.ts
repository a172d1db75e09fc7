// SPDX-License-Identifier: GPL-2.0-or-later
import { dateText } from "./dates.ts";

/** The forms in which the server writes a time into a message, all in UTC. In quotes, it is a name. */
const TIME = /(?<![\w"])(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?:Z| UTC)\b/g;
/** A backup is named after its time, by which the web UI lists it. A path or longer name stays. */
const BACKUP_NAME = /(?<![^\s(])(\d{4})(\d\d)(\d\d)-(\d\d)(\d\d)(\d\d)(?![\w/-]|\.\w)/g;

/** A message of the server with its times in the web UI's format, and in the browser's time zone. */
export function withLocalTimes(text: string): string {
  return text.replace(TIME, (found, day, time) => localText(`${day}T${time}Z`) ?? found)
    .replace(BACKUP_NAME, (found, year, month, day, hour, minute, second) => {
      const taken = localText(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
      return taken ? `“${taken}”` : found;
    });
}

function localText(iso: string): string | undefined {
  const ms = Date.parse(iso);
  return Number.isNaN(ms) ? undefined : dateText(ms);
}
