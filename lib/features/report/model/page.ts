// SPDX-License-Identifier: GPL-2.0-or-later
import type { Report } from "./report.ts";
import { copyText, drillText, IMMUTABLE_MEANING, LOGINS_MEANING, loginText, summaryText } from "./texts.ts";
import { utcText } from "./utc_text.ts";

const STYLE = `
body { font: 10pt/1.4 system-ui, sans-serif; color: #111; background: #fff; max-width: 60em; margin: 2em auto; padding: 0 1em }
h1 { font-size: 1.6em; margin-bottom: 0 }
h2 { font-size: 1.2em; margin: 1.6em 0 .4em; break-after: avoid }
table { border-collapse: collapse; width: 100% }
th, td { text-align: left; vertical-align: top; padding: .3em .8em .3em 0; border-bottom: 1px solid #bbb; overflow-wrap: anywhere }
thead th { border-bottom: 2px solid #111 }
tr { break-inside: avoid }
@media print { body { margin: 0; padding: 0; max-width: none } }
`;

/** One file without scripts or links, which any browser prints. */
export function reportPage(report: Report, timeText: (time: number) => string = utcText): string {
  const { time, hosts, vms, logins, loginRules, notes } = report;
  const vmRows = vms.map(({ name, newest, immutable, drill }) => [
    name,
    copyText(newest, timeText),
    copyText(immutable, timeText),
    drillText(drill, timeText),
  ]);
  const loginRows = logins.map((
    login,
  ) => [loginText(login), login.role, login.scope, login.browser, login.secondFactor]);
  return [
    '<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">',
    tag("title", `Recovery report, ${timeText(time)}`),
    `<style>${STYLE}</style><main>`,
    tag("h1", "Recovery report"),
    tag("p", `${timeText(time)}. ${hosts.length === 1 ? "Host" : "Hosts"}: ${hosts.join(", ")}.`),
    `<p>${tag("strong", summaryText(report))}</p>`,
    tag("h2", "What would survive"),
    tag("p", IMMUTABLE_MEANING),
    table(["VM", "Newest copy", "Newest out of reach", "Last drill"], vmRows),
    tag("h2", "Who can log in without a second factor"),
    tag("p", LOGINS_MEANING),
    table(["Login", "Role", "VMs", "Web UI", "Second factor"], loginRows),
    tag("h2", "Rules for logins"),
    table(["Rule", "State"], loginRules.map(({ meaning, state }) => [meaning, state])),
    ...notes.length > 0
      ? [tag("h2", "Notes"), `<ul>${notes.map((note) => tag("li", note)).join("")}</ul>`]
      : [],
    "</main></html>\n",
  ].join("\n");
}

function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const row = (name: string, cells: readonly string[]): string =>
    `<tr>${cells.map((cell) => tag(name, cell)).join("")}</tr>`;
  const body = rows.map((cells) => row("td", cells)).join("\n");
  return `<table><thead>${row("th", headings)}</thead><tbody>\n${body}\n</tbody></table>`;
}

/** An element with a text, which stays text. */
export function tag(name: string, text: string, style?: string): string {
  const escaped = text.replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`);
  return `<${name}${style ? ` style="${style}"` : ""}>${escaped}</${name}>`;
}
