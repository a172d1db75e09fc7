// SPDX-License-Identifier: GPL-2.0-or-later

const STANDARD_PORT = 3260;
const PORTAL = /^([a-z0-9](?:[a-z0-9.-]{0,240}[a-z0-9])?|\[[0-9a-f.]*:[0-9a-f:.]{1,44}\])(?::(\d{1,5}))?$/;
/** RFC 7143 §4.2.7. Real targets also have capitals and underscores in their names. */
const NAME = /^(?:iqn|eui|naa)\.[\w.:-]{1,219}$/;

/** Whether a text is the name of a target or of an initiator. */
export function isIscsiName(text: string): boolean {
  return NAME.test(text);
}

/**
 * Reads `host[:port]`.
 * @returns it in lower case and with the port: "10.0.0.5:3260", "[fd00::5]:3260". Undefined if it is invalid
 */
export function parsePortal(text: string): string | undefined {
  const [, host, digits] = PORTAL.exec(text.toLowerCase()) ?? [];
  const port = Number(digits ?? STANDARD_PORT);
  return host === undefined || port < 1 || port > 65_535 ? undefined : `${host}:${port}`;
}
